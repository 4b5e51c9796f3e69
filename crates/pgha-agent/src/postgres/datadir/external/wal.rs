//! `pg_wal` on a separate disk: a symbolic link to a numbered directory, of which each clone gets a new one.

use std::io;
use std::path::{Path, PathBuf};

use super::link::target;

/// The prefix of the numbered directories.
const NAME: &str = "pg_wal.";

/// The target of `pg_wal`, if it is a symbolic link.
pub(super) fn place(data_dir: &Path) -> Option<PathBuf> {
    target(&data_dir.join("pg_wal"))
}

/// The parent of a new WAL directory: `wal_dir` if it is set, or else that of the previous external one.
pub(crate) fn home(wal_dir: Option<&Path>, data_dirs: &[&Path]) -> Option<PathBuf> {
    let before = || data_dirs.iter().find_map(|dir| place(dir)?.parent().map(Path::to_path_buf));
    wal_dir.map(Path::to_path_buf).or_else(before)
}

/// A directory for the WAL of new data.
pub(crate) fn fresh(wal_dir: Option<&Path>, data_dirs: &[&Path]) -> Option<PathBuf> {
    let parent = home(wal_dir, data_dirs)?;
    (1..=u32::MAX).map(|number| parent.join(format!("{NAME}{number}"))).find(|path| !path.exists())
}

/// Whether `pg_wal` leads nowhere, or to a directory without any WAL, such as a mount point without its disk.
pub(super) fn missing(data_dir: &Path) -> Option<String> {
    let place = place(data_dir)?;
    let ask = |how: &str| format!("pg_wal links to {}, which {how}: is its disk mounted?", place.display());
    match place.read_dir().map(|mut entries| entries.next().is_some()) {
        Ok(true) => None,
        Ok(false) => {
            Some(format!("{} If the contents are lost, reclone the member (`pghactl reinit`)", ask("is empty")))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Some(ask("does not exist")),
        Err(error) => Some(ask(&format!("cannot be read ({error})"))),
    }
}

/// Removes the WAL of a data directory that is about to go, unless one that stays has it.
pub(super) fn remove(dir: &Path, kept: &[&Path]) -> io::Result<()> {
    match place(dir).filter(|own| kept.iter().all(|kept| place(kept).as_ref() != Some(own))) {
        Some(own) => pgha_host::files::remove(&own),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use pgha_core::postgres::version::PgVersion;

    use super::*;

    #[test]
    fn each_copy_has_its_own_and_takes_nobody_elses() {
        let dir = tempfile::tempdir().unwrap();
        let (data, old, disk) = (dir.path().join("data"), dir.path().join("data.old"), dir.path().join("disk"));
        for dir in [&data, &old, &disk] {
            std::fs::create_dir(dir).unwrap();
        }
        assert_eq!(fresh(None, &[&data]), None, "it is in the data directory");
        let first = fresh(Some(&disk), &[&data]).unwrap();
        assert_eq!(first, disk.join("pg_wal.1"));
        symlink(&first, data.join("pg_wal")).unwrap();
        assert!(missing(&data).unwrap().contains("which does not exist: is its disk mounted?"));
        std::fs::create_dir(&first).unwrap();
        assert!(missing(&data).unwrap().contains("which is empty"));
        std::fs::create_dir(first.join("archive_status")).unwrap();
        assert_eq!(missing(&data), None);
        // Without the setting a link that people have made is kept up.
        let second = fresh(None, &[&data]).unwrap();
        assert_eq!(second, disk.join("pg_wal.2"));
        symlink(&first, old.join("pg_wal")).unwrap();
        crate::postgres::datadir::external::remove(&old, &[&data], PgVersion::DEFAULT).unwrap();
        assert!(first.exists(), "the other has it as well");
        crate::postgres::datadir::external::remove(&data, &[&old], PgVersion::DEFAULT).unwrap();
        assert!(!first.exists() && disk.exists());
    }
}
