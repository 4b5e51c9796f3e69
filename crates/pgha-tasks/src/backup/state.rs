//! The files by which runs remember and exclude each other: timestamps and locks.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::Context as _;

/// Opens a file for appending, and creates it if necessary.
pub(super) fn open(path: &Path) -> anyhow::Result<File> {
    File::options().create(true).append(true).open(path).with_context(|| format!("cannot open {}", path.display()))
}

pub(super) fn touch(path: &Path) -> anyhow::Result<()> {
    open(path)?.set_modified(SystemTime::now()).with_context(|| format!("cannot touch {}", path.display()))
}

/// `None` if it does not exist.
pub(super) fn age(path: &Path) -> Option<Duration> {
    Some(path.metadata().ok()?.modified().ok()?.elapsed().unwrap_or_default())
}

/// `None` if another process holds the lock.
pub(super) fn try_lock(path: &Path) -> anyhow::Result<Option<File>> {
    let file = open(path)?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error).with_context(|| format!("cannot lock {}", path.display())),
    }
}
