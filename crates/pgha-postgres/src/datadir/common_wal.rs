//! Keeps WAL segments that the source of a rewind has too, which `pg_rewind` would either copy again or remove.
//!
//! They wait next to the data directory. An interrupted rewind ends in a clone, so nothing needs them afterwards.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use pgha_core::types::lsn::Segment;
use pgha_host::files;

use crate::system::file::found;

fn aside(data_dir: &Path) -> PathBuf {
    data_dir.with_added_extension("common-wal")
}

/// Moves a segment out of `pg_wal`. False if it is missing or incomplete, or cannot be moved, as from another file system.
///
/// A hard link would not do: the crash recovery of `pg_rewind` can recycle the file and write to it.
pub fn set_aside(data_dir: &Path, segment: Segment) -> bool {
    let (wal, name, aside) = (data_dir.join("pg_wal"), segment.to_string(), aside(data_dir));
    let status = wal.join("archive_status").join(&name);
    ["ready", "done"].iter().any(|mark| status.with_added_extension(mark).exists())
        && DirBuilder::new().recursive(true).mode(0o700).create(&aside).is_ok()
        && fs::rename(wal.join(&name), aside.join(&name)).is_ok()
}

/// The caller syncs the file system.
pub fn put_back(data_dir: &Path) -> io::Result<()> {
    for entry in found(fs::read_dir(aside(data_dir)))?.into_iter().flatten() {
        let entry = entry?;
        fs::rename(entry.path(), data_dir.join("pg_wal").join(entry.file_name()))?;
    }
    discard(data_dir)
}

/// Removes what an interrupted rewind has left.
pub fn discard(data_dir: &Path) -> io::Result<()> {
    files::remove(&aside(data_dir))
}
