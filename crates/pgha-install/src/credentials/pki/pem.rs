//! The certificates and CRLs in an operator's PEM file.
//!
//! PostgreSQL turns TLS off if one block of its files is damaged, so hosts get only what has been parsed here.

use jiff::Timestamp;
use pem::{EncodeConfig, LineEnding, Pem};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_cert::Certificate;
use x509_cert::crl::TbsCertList;
use x509_cert::der::{Any, Decode as _, Encode as _, Tag, Tagged as _};

use super::x509;

/// What the installer needs to know of a certificate.
pub(crate) struct CaCertificate {
    pub(crate) subject: String,
    pub(crate) issuer: String,
    pub(crate) expiry: Timestamp,
    pub(crate) pem: String,
}

/// The same for a certificate revocation list.
pub(crate) struct Crl {
    pub(crate) issuer: String,
    pub(crate) next_update: Option<Timestamp>,
    pub(crate) pem: String,
}

/// The error is the number of the first damaged certificate, from 1.
pub(crate) fn certificates(text: &str) -> Result<Vec<CaCertificate>, usize> {
    parse_all(text, |der: &CertificateDer<'static>| {
        let content = Certificate::from_der(der).ok()?.tbs_certificate;
        Some(CaCertificate {
            subject: content.subject.to_string(),
            issuer: content.issuer.to_string(),
            expiry: x509::timestamp(content.validity.not_after),
            pem: encode("CERTIFICATE", der),
        })
    })
}

/// The error is the number of the first damaged CRL, from 1.
pub(crate) fn crls(text: &str) -> Result<Vec<Crl>, usize> {
    parse_all(text, |der: &CertificateRevocationListDer<'static>| {
        let mut fields: Vec<Any> = Vec::<Any>::from_der(der).ok()?.first()?.decode_as().ok()?;
        // `x509-cert` requires the version, which `openssl ca` omits from a CRL without extensions.
        if fields.first()?.tag() != Tag::Integer {
            fields.insert(0, Any::new(Tag::Integer, [0_u8]).ok()?);
        }
        let content = TbsCertList::from_der(&fields.to_der().ok()?).ok()?;
        Some(Crl {
            issuer: content.issuer.to_string(),
            next_update: content.next_update.map(x509::timestamp),
            pem: encode("X509 CRL", der),
        })
    })
}

fn parse_all<Der: PemObject, T>(text: &str, parse: impl Fn(&Der) -> Option<T>) -> Result<Vec<T>, usize> {
    let blocks = Der::pem_slice_iter(text.as_bytes()).zip(1..);
    blocks.map(|(der, number)| der.ok().and_then(|der| parse(&der)).ok_or(number)).collect()
}

fn encode(label: &str, der: &[u8]) -> String {
    pem::encode_config(&Pem::new(label, der), EncodeConfig::new().set_line_ending(LineEnding::LF))
}
