//! A certificate with its key, in files.

use std::io;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use x509_parser::pem::parse_x509_pem;

use crate::credentials::atomic_file;

/// Certificates that cannot be made, read or kept.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    /// A file cannot be read or written.
    #[error("the certificates in {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The cryptography failed; most likely a file there is not what it was.
    #[error("the certificates in {}: {source}; restore the directory from a backup", path.display())]
    Crypto {
        /// The directory.
        path: PathBuf,
        /// Why.
        source: rcgen::Error,
    },
    /// The authority's key is elsewhere, and it has not signed everything yet.
    #[error(
        "the CA key is not in {}, so the CA must sign these requests: {}; save each certificate next to its request \
         with the extension .crt, and run again",
        path.display(),
        missing.join(", ")
    )]
    Unsigned {
        /// The directory.
        path: PathBuf,
        /// The requests.
        missing: Vec<String>,
    },
    /// An earlier release has stored a host's certificate over a CA.
    #[error(
        "an earlier release has overwritten {} with the certificate of the host with that name, and no database host that could be \
         reached has the CA's certificate in {on_hosts}: copy it to that path from a host or a backup, and run again. If no copy is \
         left, delete {} to create a new CA; members cannot verify each other until all have it",
        path.display(),
        path.with_extension("lost").display()
    )]
    Overwritten {
        /// Where the CA's certificate belongs.
        path: PathBuf,
        /// Where members have it.
        on_hosts: String,
    },
    /// Only who has an authority's key can put another one in its place.
    #[error(
        "the CA key is not in {}. To rotate an external CA, append the new CA certificate to ca.crt there and run \
         pgha-install; move it to the top, run again and have the new requests signed; finally remove the old \
         certificate and run once more",
        path.display()
    )]
    KeyElsewhere {
        /// The directory.
        path: PathBuf,
    },
}

/// A certificate and its key, in PEM.
#[derive(Clone)]
pub struct Pair {
    /// The certificate.
    pub certificate: String,
    /// The key.
    pub key: String,
}

impl Pair {
    pub(super) fn read(directory: &Path, name: &str) -> Result<Option<Self>, PkiError> {
        let read = |end: &str| {
            let path = directory.join(format!("{name}.{end}"));
            match std::fs::read_to_string(&path) {
                Ok(text) => Ok(Some(text)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                Err(source) => Err(PkiError::Io { path, source }),
            }
        };
        Ok(read("crt")?.zip(read("key")?).map(|(certificate, key)| Self { certificate, key }))
    }

    pub(super) fn write(&self, directory: &Path, name: &str) -> io::Result<()> {
        atomic_file::private(&directory.join(format!("{name}.key")), self.key.as_bytes())?;
        atomic_file::private(&directory.join(format!("{name}.crt")), self.certificate.as_bytes())
    }

    /// Whether it will be good no more; what cannot be read never was.
    pub(super) fn ends_before(&self, moment: Timestamp) -> bool {
        self.expiry().is_none_or(|end| end < moment)
    }

    /// When the certificate expires.
    pub(super) fn expiry(&self) -> Option<Timestamp> {
        let (_, pem) = parse_x509_pem(self.certificate.as_bytes()).ok()?;
        let end = pem.parse_x509().ok()?.validity().not_after.timestamp();
        // "No expiry" is the last second of 9999, a little more than a timestamp holds.
        Some(Timestamp::from_second(end).unwrap_or(Timestamp::MAX))
    }

    /// Both in one file.
    pub fn joined(&self) -> String {
        format!("{}{}", self.certificate, self.key)
    }
}

/// Makes a directory that its owner alone may enter.
pub(super) fn make_private(directory: &Path) -> io::Result<()> {
    use std::os::unix::fs::DirBuilderExt as _;

    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)
}
