//! Empty CRLs of the cluster CAs. With any `ssl_crl_file`, OpenSSL rejects a certificate whose CA has no CRL there, so members
//! need one as soon as clients have one. It must never expire: replication would stop.

use rcgen::{CertificateRevocationListParams, SerialNumber, date_time_ymd};
use x509_cert::ext::pkix::KeyUsage;

use super::authority::fingerprint;
use super::pair::Pair;
use super::pem::{self, CaCertificate};
use super::x509;

const END: &str = "-----END X509 CRL-----\n";

/// One CRL for each CA in `trusted`. The error is the subject of a CA that cannot sign one.
///
/// Signatures differ each time, so a CRL is taken from an `installed` file if possible. That also outlasts a lost key.
pub(crate) fn empty_crls(trusted: &str, signers: &[Pair], installed: &[&str]) -> Result<String, String> {
    let of_ca = |ca: CaCertificate| {
        let label = format!("# Empty CRL of the cluster CA {}\n", fingerprint(&ca.pem));
        let kept =
            installed.iter().find_map(|file| Some(file.split_once(&label)?.1.split_once(END)?.0.to_owned() + END));
        let is_signer = |pair: &&Pair| {
            pem::certificates(&pair.certificate).is_ok_and(|chain| chain.first().is_some_and(|it| it.pem == ca.pem))
        };
        let crl = kept.or_else(|| signers.iter().filter(is_signer).find_map(sign));
        crl.map(|crl| label + &crl).ok_or(ca.subject)
    };
    pem::certificates(trusted).unwrap_or_default().into_iter().map(of_ca).collect()
}

fn sign(ca: &Pair) -> Option<String> {
    let content = x509::first(&ca.certificate)?.tbs_certificate;
    if content.get::<KeyUsage>().ok()?.is_some_and(|(_critical, usage)| !usage.crl_sign()) {
        return None;
    }
    let params = CertificateRevocationListParams {
        this_update: date_time_ymd(2020, 1, 1),
        next_update: date_time_ymd(9999, 1, 1),
        crl_number: SerialNumber::from(1_u64),
        issuing_distribution_point: None,
        revoked_certs: Vec::new(),
        key_identifier_method: x509::key_identifier(&ca.certificate),
    };
    params.signed_by(&x509::issuer(&ca.certificate, &ca.key).ok()?).ok()?.pem().ok()
}
