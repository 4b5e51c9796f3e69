//! Errors of reading and writing the secrets file.

use std::io;
use std::path::PathBuf;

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
}
