//! Certificates from an external CA: writes signing requests, and checks the certificates that come back.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use jiff::Timestamp;
use rcgen::{KeyPair, PublicKeyData as _};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::pem::{Pem, parse_x509_pem};

use super::error::PkiError;
use super::pair::{Pair, make_private};
use super::subject::{RENEW, Subject};
use crate::atomic_file;

/// Whether a subject has a certificate from the external CA.
pub(super) enum Signed {
    /// It has a valid one.
    Yes(Pair),
    /// It has one that expires soon. A new request was written.
    Soon(Pair),
    /// It has none. A request was written.
    No,
}

impl Signed {
    /// Looks for a certificate that the first CA in `authority` has signed, directly or through intermediates. Writes a
    /// request next to the key if there is none or it expires soon.
    pub(super) fn of(subject: &Subject, authority: &str, directory: &Path, now: Timestamp) -> Result<Self, PkiError> {
        let kept = Pair::read(directory, &subject.file)?;
        let kept =
            kept.filter(|pair| is_for(subject, pair) && is_issued_by(authority, pair) && !pair.expires_before(now));
        if let Some(pair) = kept.as_ref().filter(|pair| !pair.expires_before(now + RENEW)) {
            return Ok(Self::Yes(pair.clone()));
        }
        let path = |end: &str| directory.join(format!("{}.{end}", subject.file));
        let io = |source| PkiError::Io { path: directory.to_owned(), source };
        let crypto = |source| PkiError::Crypto { path: directory.to_owned(), source };
        // Keep an existing key: the CA may already be signing a request for it.
        let key = match std::fs::read_to_string(path("key")) {
            Ok(key) => KeyPair::from_pem(&key).map_err(crypto)?,
            Err(_) => KeyPair::generate().map_err(crypto)?,
        };
        let request = subject.params().and_then(|params| params.serialize_request(&key)?.pem()).map_err(crypto)?;
        make_private(path("key").parent().unwrap_or(directory)).map_err(io)?;
        atomic_file::private(&path("key"), key.serialize_pem().as_bytes()).map_err(io)?;
        std::fs::write(path("csr"), request).map_err(io)?;
        Ok(kept.map_or(Self::No, Self::Soon))
    }
}

/// Whether a certificate is for this key, and for all names and addresses of the subject.
fn is_for(subject: &Subject, pair: &Pair) -> bool {
    let fits = |certificate: &X509Certificate<'_>| {
        let key = KeyPair::from_pem(&pair.key).ok()?;
        let names =
            certificate.subject_alternative_name().ok()??.value.general_names.iter().filter_map(|name| match name {
                GeneralName::DNSName(name) => Some((*name).to_owned()),
                GeneralName::IPAddress(bytes) => address(bytes).map(|address| address.to_string()),
                _ => None,
            });
        let names: BTreeSet<String> = names.collect();
        let same_key = certificate.public_key().subject_public_key.data.as_ref() == key.der_bytes();
        Some(same_key && subject.names.iter().all(|name| names.contains(name)))
    };
    let parsed = parse_x509_pem(pair.certificate.as_bytes());
    parsed.is_ok_and(|(_, pem)| pem.parse_x509().is_ok_and(|certificate| fits(&certificate) == Some(true)))
}

/// Whether the chain of a certificate ends at the first certificate of `authority`.
fn is_issued_by(authority: &str, pair: &Pair) -> bool {
    let last = Pem::iter_from_buffer(pair.certificate.as_bytes()).filter_map(Result::ok).last();
    let issuer = last.and_then(|pem| Some(pem.parse_x509().ok()?.issuer().to_string()));
    let first = parse_x509_pem(authority.as_bytes()).ok();
    issuer.is_some() && issuer == first.and_then(|(_, pem)| Some(pem.parse_x509().ok()?.subject().to_string()))
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}
