//! Errors of loading, issuing and rotating certificates.

use std::io;
use std::path::PathBuf;

use crate::credentials::copies::Disagreement;

/// Certificates cannot be issued, read or saved.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    /// A file cannot be read or written.
    #[error("the certificates in {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A key or certificate cannot be used, most likely because its file is damaged.
    #[error("the certificates in {}: {source}; restore the directory from a backup", path.display())]
    Crypto {
        /// The directory.
        path: PathBuf,
        /// The cause.
        source: rcgen::Error,
    },
    /// An external CA has yet to sign some requests.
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
    /// pgha cannot name an operator's CA as the issuer, so its certificates would fail verification.
    #[error(
        "pgha cannot sign as the CA {}, because its subject repeats an attribute (as in DC=com, DC=example), joins several with \
         `+`, or has an unusual string type: move {} away and run again, to get signing requests for the CA",
        path.display(),
        path.with_extension("key").display()
    )]
    UnwritableSubject {
        /// The CA's certificate.
        path: PathBuf,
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
    /// A host's certificates are from a CA that the directory lacks.
    #[error(
        "{host} uses another CA than {}, which is not overwritten: if the directory is an outdated copy, move it away and run \
         again; if the host is outdated, name a current one with --from",
        path.display()
    )]
    OtherCa {
        /// The CA's certificate in the directory.
        path: PathBuf,
        /// The host.
        host: String,
    },
    /// The directory has a key that does not belong to the hosts' CA.
    #[error("{} is not the key of the hosts' CA, and is not overwritten: move it away and run again", path.display())]
    OtherKey {
        /// The key.
        path: PathBuf,
    },
    /// The hosts have no CA in common.
    #[error(transparent)]
    Disagreement(#[from] Disagreement),
    /// pgha cannot rotate an external CA.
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
