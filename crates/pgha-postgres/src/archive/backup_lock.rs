//! The lock that a repository's host holds during a backup. pgBackRest would fail instead of waiting for another one.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

/// Its name in [`directory`].
pub const BACKUP_LOCK: &str = "pgha-backup.lock";

/// The `lock-path` in the text of pgBackRest's configuration.
pub fn directory(configuration: &str) -> Option<&Path> {
    configuration.lines().find_map(|line| line.strip_prefix("lock-path=")).map(Path::new)
}

/// Its path, according to this configuration file.
pub fn path(config: &Path) -> Option<PathBuf> {
    Some(directory(&fs::read_to_string(config).ok()?)?.join(BACKUP_LOCK))
}

/// Whether a backup is writing to a repository of this host.
pub fn is_held(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_shows_only_while_it_holds_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let config = dir.path().join("pgbackrest.conf");
        let text = format!("[global]\nlock-path={}\n[global:stanza-create]\nlock-path=/other\n", dir.path().display());
        fs::write(&config, text).unwrap();
        let lock = path(&config).unwrap();
        assert!(!is_held(&lock));
        let backup = File::create(dir.path().join(BACKUP_LOCK)).unwrap();
        backup.lock().unwrap();
        assert!(is_held(&lock));
        backup.unlock().unwrap();
        assert!(!is_held(&lock));
    }
}
