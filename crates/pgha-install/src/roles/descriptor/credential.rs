//! The kinds of files in which hosts have copies of the credentials beside the inventory.

use crate::credentials::pki::{Authority, CertificateKind};

/// Finds the secrets in a file of any release, each with its key in the secrets file.
pub type SecretReader = fn(&str) -> Vec<(&'static str, String)>;

/// What a file on a host contains.
#[derive(Debug, Clone, Copy)]
pub enum Credential {
    /// Passwords, in a file that only pgha creates.
    Passwords(SecretReader),
    /// A program's settings, some of which may be secrets.
    Settings(SecretReader),
    /// The trusted CA certificates.
    Ca(Authority),
    /// The host's certificate and its key. If they are two files, the key is declared right after the certificate.
    Certificate(CertificateKind),
}
