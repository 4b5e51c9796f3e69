//! The health of the disk that holds the data directory.

use serde::{Deserialize, Serialize};

/// The health of the data directory's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Disk {
    /// It accepts writes.
    #[default]
    Sound,
    /// No space is left.
    Full,
    /// It rejects all writes: it is mounted read-only, or failing.
    ReadOnly,
    /// A write has not completed within `ttl`.
    Hung,
}

impl std::fmt::Display for Disk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Sound => "is healthy",
            Self::Full => "is full",
            Self::ReadOnly => "rejects writes",
            Self::Hung => "is not responding",
        })
    }
}
