//! A file that would make a rewind, a clone, a backup or a restart fail.

use std::fmt;
use std::path::PathBuf;

use pgha_core::diagnostics::finding::Finding;

/// Which jobs an obstacle makes fail. None of them, if it only breaks a backup or a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Blocks {
    /// A rewind of this data directory.
    pub(super) rewind_target: bool,
    /// A rewind of another member from it.
    pub(super) rewind_source: bool,
    /// A clone of it.
    pub(super) clone_source: bool,
    /// Its removal, after a clone has replaced it.
    pub(super) removal: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Obstacle {
    pub(super) path: PathBuf,
    /// Continues a sentence that begins with the path.
    pub(super) problem: String,
    pub(super) blocks: Blocks,
    /// It is below the top level of the data directory, so only a full scan finds it.
    pub(super) is_deep: bool,
}

impl Obstacle {
    pub(super) fn finding(&self) -> Finding {
        Finding::FileBlocksRecovery { path: self.path.display().to_string(), problem: self.problem.clone() }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.path.display(), self.problem)
    }
}
