//! Loads certificates and keys for TLS within a cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

/// A certificate or key file that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {why}", path.display())]
pub struct TlsError {
    path: PathBuf,
    why: String,
}

impl TlsError {
    /// Returns a function that turns any error about the file at `path` into this type.
    pub fn of(path: &Path) -> impl Fn(&dyn std::fmt::Display) -> Self {
        |why| Self { path: path.to_owned(), why: why.to_string() }
    }
}

/// The trusted CAs and the client certificate for connections to agents.
pub type Encryption = Arc<ClientConfig>;

/// A configuration that trusts the CAs in `ca_file`. `own` is the client certificate and its key.
pub fn client(ca_file: &Path, own: Option<(&Path, &Path)>) -> Result<ClientConfig, TlsError> {
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| TlsError::of(ca_file)(&error))?
        .with_root_certificates(roots(ca_file)?);
    match own {
        Some((certificate, key)) => config
            .with_client_auth_cert(certificates(certificate)?, private_key(key)?)
            .map_err(|error| TlsError::of(certificate)(&error)),
        None => Ok(config.with_no_client_auth()),
    }
}

/// Reads the CA certificates in a PEM file.
pub fn roots(path: &Path) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for trusted in certificates(path)? {
        roots.add(trusted).map_err(|error| TlsError::of(path)(&error))?;
    }
    Ok(roots)
}

/// Reads the certificates in a PEM file.
pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    read.map_err(|error| TlsError::of(path)(&error))
}

/// Reads the private key in a PEM file.
pub fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_file(path).map_err(|error| TlsError::of(path)(&error))
}
