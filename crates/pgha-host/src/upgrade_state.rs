//! The file `upgrade.json`, which says which major version a member runs during an upgrade.

use std::io;
use std::path::{Path, PathBuf};

use pgha_core::upgrade::UpgradeState;

use crate::files;

fn file(state_dir: &Path) -> PathBuf {
    state_dir.join("upgrade.json")
}

fn naming(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// `None` if no upgrade is staged. A damaged file is an error, because starting the wrong version would corrupt the linked files.
pub fn read(state_dir: &Path) -> io::Result<Option<UpgradeState>> {
    let path = file(state_dir);
    match std::fs::read(&path) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
        read => read.and_then(|bytes| Ok(Some(serde_json::from_slice(&bytes)?))).map_err(naming(&path)),
    }
}

/// Replaces the state durably.
pub fn write(state_dir: &Path, state: &UpgradeState) -> io::Result<()> {
    let path = file(state_dir);
    files::replace(&path, &serde_json::to_vec(state)?).map_err(naming(&path))
}

/// Removes it durably, if there is one.
pub fn remove(state_dir: &Path) -> io::Result<()> {
    let path = file(state_dir);
    files::remove(&path).and_then(|()| files::sync_parent(&path)).map_err(naming(&path))
}
