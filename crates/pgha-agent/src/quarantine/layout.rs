//! The directory layout of the quarantine: one directory for each divergence.

use std::path::{Path, PathBuf};

use pgha_core::types::lsn::Segment;
use pgha_core::wire::rest::{Discarded, DiscardedList};

pub(super) fn place(state_dir: &Path) -> PathBuf {
    state_dir.join("quarantine")
}

/// By name, and so by timeline and position.
pub(super) fn directories(state_dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(place(state_dir)).into_iter().flatten().flatten();
    let mut dirs: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect();
    dirs.sort_unstable();
    dirs
}

/// The segments in a directory, also those that were not copied to their end, and their sizes; none where it cannot be read.
pub(super) fn wal_of(dir: &Path) -> Vec<(PathBuf, u64)> {
    let is_wal = |name: &str| Segment::parse(name.strip_prefix('.').unwrap_or(name)).is_some();
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let wal = entries.filter(|entry| is_wal(&entry.file_name().to_string_lossy()));
    wal.filter_map(|entry| Some((entry.path(), entry.metadata().ok()?.len()))).collect()
}

/// The total size of the WAL.
pub(super) fn bytes(state_dir: &Path) -> u64 {
    directories(state_dir).iter().flat_map(|dir| wal_of(dir)).map(|(_, bytes)| bytes).sum()
}

/// The results of the analysis, the oldest first.
pub(super) fn listed(state_dir: &Path) -> DiscardedList {
    let read = |dir: &PathBuf| {
        let bytes = std::fs::read(dir.join("discarded.json")).ok()?;
        let kept = !wal_of(dir).is_empty();
        Discarded::parse(&bytes).ok().map(|discarded| Discarded {
            kept,
            quarantine: dir.display().to_string(),
            ..discarded
        })
    };
    DiscardedList(directories(state_dir).iter().filter_map(read).collect())
}
