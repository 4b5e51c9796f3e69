//! The stages of a CA rotation in the PKI directory. Hosts at two adjacent stages always trust each other.
//!
//! ```text
//!             signs    trusted        additional files
//!  Settled    ca       ca
//!  Announced  ca       ca, next       next-ca.crt, next-ca.key
//!  Signing    next     ca, next       the same, and next-ca.signs
//!  Ending     ca       ca             next-ca.ends: hosts may still trust the old CA
//!  Settled    ca       ca
//! ```

use std::io;
use std::path::Path;

use super::authority::Authority;
use super::error::PkiError;
use super::pair::Pair;

/// The stage of a CA rotation, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rotation {
    /// No rotation is in progress.
    Settled,
    /// The new CA is trusted, and the old one still signs.
    Announced,
    /// The new CA signs, and the old one is still trusted.
    Signing,
    /// The new CA has replaced the old one, which remains to be removed from the hosts.
    Ending,
}

impl Rotation {
    /// Reads the stage from the directory, and completes an interrupted replacement of the CA's files.
    pub(super) fn load(directory: &Path) -> io::Result<Self> {
        for authority in Authority::ALL {
            let next = authority.next_file();
            let path = |name: &str, extension: &str| directory.join(format!("{name}.{extension}"));
            // The key is renamed before the certificate.
            if path(&next, "crt").exists() && !path(&next, "key").exists() {
                std::fs::rename(path(&next, "crt"), path(authority.file(), "crt"))?;
            }
        }
        let exists = |extension: &str| {
            Authority::ALL.iter().any(|of| directory.join(format!("{}.{extension}", of.next_file())).exists())
        };
        Ok(match () {
            () if exists("signs") => Self::Signing,
            () if exists("ends") => Self::Ending,
            () if exists("crt") => Self::Announced,
            () => Self::Settled,
        })
    }

    /// The CA that signs, and the second one that is trusted during a rotation.
    pub(super) fn pairs(
        self,
        directory: &Path,
        authority: Authority,
        ca: Pair,
    ) -> Result<(Pair, Option<Pair>), PkiError> {
        let has_two = matches!(self, Self::Announced | Self::Signing);
        let next = if has_two { Pair::read(directory, &authority.next_file())? } else { None };
        Ok(match next {
            Some(next) if self == Self::Signing => (next, Some(ca)),
            next => (ca, next),
        })
    }

    /// Moves the directory to the next stage. A new rotation is for the CAs in `replaced`, whose successors `generate` creates.
    pub(super) fn advance(
        self,
        directory: &Path,
        replaced: &[Authority],
        generate: impl Fn(Authority) -> io::Result<Pair>,
    ) -> io::Result<()> {
        let path = |name: &str, extension: &str| directory.join(format!("{name}.{extension}"));
        let [signs, ends] = ["signs", "ends"].map(|extension| path(&Authority::Cluster.next_file(), extension));
        match self {
            Self::Settled => {
                for authority in replaced {
                    generate(*authority)?.write(directory, &authority.next_file())?;
                }
            }
            Self::Announced => std::fs::write(signs, "")?,
            Self::Signing => {
                for authority in Authority::ALL {
                    for extension in ["key", "crt"] {
                        let (from, to) = (path(&authority.next_file(), extension), path(authority.file(), extension));
                        if from.exists() {
                            std::fs::rename(from, to)?;
                        }
                    }
                }
                std::fs::write(ends, "")?;
                std::fs::remove_file(signs)?;
            }
            Self::Ending => std::fs::remove_file(ends)?,
        }
        Ok(())
    }
}
