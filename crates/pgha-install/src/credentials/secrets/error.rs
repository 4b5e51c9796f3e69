//! Errors of reading and writing the secrets file.

use std::io;
use std::path::PathBuf;

use crate::credentials::copies::Disagreement;

/// The secrets file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SecretsError {
    /// The file cannot be read or written.
    #[error("the secrets file {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The file is malformed. The message never quotes its content.
    #[error("the secrets file {}: {why}", path.display())]
    Text {
        /// The file.
        path: PathBuf,
        /// The cause.
        why: String,
    },
    /// Other users can read the file.
    #[error("the secrets file {} is readable by other users (mode {mode:04o}): chmod 600 it", path.display())]
    Exposed {
        /// The file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The file has values that no host has.
    #[error(
        "the secrets file {} differs from the hosts in {}, and is not overwritten: if it is an outdated copy for this \
         cluster, delete those lines and run again",
        path.display(),
        keys.join(", ")
    )]
    Differs {
        /// The file.
        path: PathBuf,
        /// The keys of those values.
        keys: Vec<String>,
    },
    /// The hosts have different values for a missing key.
    #[error(transparent)]
    Disagreement(#[from] Disagreement),
}
