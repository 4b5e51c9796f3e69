//! Errors of encrypting and decrypting the credentials.

use std::io;
use std::path::{Path, PathBuf};

/// No message quotes a file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EncryptionError {
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error("cannot encrypt the secrets for the public keys in {}: {why}", recipients.display())]
    Encrypt { recipients: PathBuf, why: String },
    #[error(
        "cannot decrypt {}: {why}\n  try: set PGHA_AGE_IDENTITY to the private key file of one of its recipients; \
         if none is left, move it away and run `pgha-install reclaim`",
        path.display()
    )]
    Decrypt { path: PathBuf, why: String },
    #[error("{} was not written by this version of pgha-install: upgrade it, or get the file back from git", path.display())]
    Format { path: PathBuf },
    #[error(
        "{0} has other secrets than this directory, and does not descend from them: {files}. Nothing was changed\n  try: \
         move these files and the PKI directory away to use the encrypted ones, or delete {0} to encrypt these",
        path.display()
    )]
    Conflict { path: PathBuf, files: String },
}

pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> EncryptionError {
    move |source| EncryptionError::Io { path: path.to_owned(), source }
}
