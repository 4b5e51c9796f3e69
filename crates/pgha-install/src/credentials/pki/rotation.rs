//! Another authority takes the place of the one that there is, in three steps between which everybody is believed by everybody.
//!
//! ```text
//!             signs    believed       files beside the authority's own
//!  Settled    ca       ca
//!  Announced  ca       ca, next       next-ca.crt, next-ca.key
//!  Signing    next     ca, next       the same, and next-ca.signs
//!  Ending     ca       ca             next-ca.ends: hosts may believe the old one still
//!  Settled    ca       ca
//! ```

use std::io;
use std::path::Path;

use super::error::PkiError;
use super::pair::Pair;
use super::subject::Authority;

/// How far a rotation is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rotation {
    /// There is one authority of each kind.
    Settled,
    /// Another one is believed already.
    Announced,
    /// It signs.
    Signing,
    /// It is the only one, and hosts are to forget the other.
    Ending,
}

impl Rotation {
    /// Where a directory of certificates is. Finishes a last step that was broken off.
    pub(super) fn of(directory: &Path) -> io::Result<Self> {
        for authority in Authority::ALL {
            let next = authority.next_file();
            let path = |name: &str, end: &str| directory.join(format!("{name}.{end}"));
            // The key goes first.
            if path(&next, "crt").exists() && !path(&next, "key").exists() {
                std::fs::rename(path(&next, "crt"), path(authority.file(), "crt"))?;
            }
        }
        let exists =
            |end: &str| Authority::ALL.iter().any(|of| directory.join(format!("{}.{end}", of.next_file())).exists());
        Ok(match () {
            () if exists("signs") => Self::Signing,
            () if exists("ends") => Self::Ending,
            () if exists("crt") => Self::Announced,
            () => Self::Settled,
        })
    }

    /// The authority that signs, and the other one that is believed.
    pub(super) fn pairs(
        self,
        directory: &Path,
        authority: Authority,
        ca: Pair,
    ) -> Result<(Pair, Option<Pair>), PkiError> {
        let another = matches!(self, Self::Announced | Self::Signing);
        let next = if another { Pair::read(directory, &authority.next_file())? } else { None };
        Ok(match next {
            Some(next) if self == Self::Signing => (next, Some(ca)),
            next => (ca, next),
        })
    }

    /// Goes one step on. `made` are the authorities to come.
    pub(super) fn go_on(self, directory: &Path, made: impl Fn(Authority) -> io::Result<Pair>) -> io::Result<()> {
        let path = |name: &str, end: &str| directory.join(format!("{name}.{end}"));
        let [signs, ends] = ["signs", "ends"].map(|end| path(&Authority::Cluster.next_file(), end));
        match self {
            Self::Settled => {
                for authority in Authority::ALL {
                    made(authority)?.write(directory, &authority.next_file())?;
                }
            }
            Self::Announced => std::fs::write(signs, "")?,
            Self::Signing => {
                for authority in Authority::ALL {
                    for end in ["key", "crt"] {
                        let (from, to) = (path(&authority.next_file(), end), path(authority.file(), end));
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
