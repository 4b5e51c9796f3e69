//! Certificates from an external CA: writes signing requests, and checks the certificates that come back.

use std::path::Path;

use jiff::Timestamp;
use rcgen::{KeyPair, PublicKeyData as _};

use super::error::PkiError;
use super::pair::{Pair, make_private};
use super::subject::{RENEW, Subject};
use super::x509;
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

/// Whether a certificate matches its key and covers all names and addresses of the subject.
fn is_for(subject: &Subject, pair: &Pair) -> bool {
    let (Some(certificate), Ok(key)) = (x509::first(&pair.certificate), KeyPair::from_pem(&pair.key)) else {
        return false;
    };
    let names = x509::alternative_names(&certificate);
    let public_key = certificate.tbs_certificate.subject_public_key_info.subject_public_key;
    public_key.raw_bytes() == key.der_bytes() && subject.names.iter().all(|name| names.contains(name))
}

/// Whether the chain of a certificate ends at the first certificate of `authority`.
fn is_issued_by(authority: &str, pair: &Pair) -> bool {
    let (Some(top), Some(ca)) = (x509::last(&pair.certificate), x509::first(authority)) else { return false };
    // Compared as text, because a CA may encode its name with other string types when it signs.
    top.tbs_certificate.issuer.to_string() == ca.tbs_certificate.subject.to_string()
}
