//! Makes the output of `pg_rewind`, `pg_basebackup` and `initdb` durable with one `syncfs` per file system.
//!
//! They run with `--no-sync`. Their own `fsync` of each file, a thousand even in an empty database, would take seconds
//! on a busy disk.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::unistd::syncfs;

use super::file::found;

/// The device number of each of them, and one open directory on it.
#[derive(Debug)]
pub struct FileSystems(Vec<(u64, File)>);

impl FileSystems {
    /// Those of a data directory, of its `pg_wal` and of its tablespaces. A part that is not there yet has none.
    ///
    /// To be taken before the writing begins: `syncfs` reports the failed writes since its descriptor was opened
    /// (syncfs(2), since Linux 5.8).
    pub fn of(data_dir: &Path) -> io::Result<Self> {
        Self::of_all(&[data_dir])
    }

    /// The same for several directories.
    pub fn of_all(data_dirs: &[&Path]) -> io::Result<Self> {
        data_dirs.iter().try_fold(Self(Vec::new()), |all, data_dir| all.and(data_dir))
    }

    /// Adds those of a data directory that are missing, such as that of a tablespace which was created since.
    pub fn and(mut self, data_dir: &Path) -> io::Result<Self> {
        for place in [data_dir.to_path_buf(), data_dir.join("pg_wal")].into_iter().chain(tablespaces(data_dir)?) {
            let directory = match File::open(&place) {
                Ok(directory) => directory,
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            let device = directory.metadata()?.dev();
            if self.0.iter().all(|(other, _)| *other != device) {
                self.0.push((device, directory));
            }
        }
        Ok(self)
    }

    /// The one on which a directory is going to be made.
    pub fn around(directory: &Path) -> io::Result<Self> {
        Self::of(directory.ancestors().skip(1).find(|ancestor| ancestor.exists()).unwrap_or(Path::new("/")))
    }

    /// Returns when everything that was written to them is on their disks.
    pub fn sync(&self) -> io::Result<()> {
        self.0.iter().try_for_each(|(_, directory)| Ok(syncfs(directory)?))
    }
}

fn tablespaces(data_dir: &Path) -> io::Result<Vec<PathBuf>> {
    found(data_dir.join("pg_tblspc").read_dir())?.into_iter().flatten().map(|entry| Ok(entry?.path())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_for_each_device() {
        let here = tempfile::tempdir().unwrap();
        let data = here.path().join("data");
        assert_eq!(FileSystems::of(&data).unwrap().0.len(), 0);
        assert_eq!(FileSystems::around(&data.join("not/yet")).unwrap().0.len(), 1);
        std::fs::create_dir_all(data.join("pg_wal")).unwrap();
        std::fs::create_dir_all(data.join("pg_tblspc")).unwrap();
        std::os::unix::fs::symlink(here.path(), data.join("pg_tblspc/16384")).unwrap();
        std::os::unix::fs::symlink(here.path().join("gone"), data.join("pg_tblspc/16385")).unwrap();
        let one = FileSystems::of(&data).unwrap();
        assert_eq!(one.0.len(), 1);
        one.sync().unwrap();
        // Everybody has this one, and nobody has it for data.
        std::os::unix::fs::symlink("/proc", data.join("pg_tblspc/16386")).unwrap();
        assert_eq!(FileSystems::of(&data).unwrap().0.len(), 2);
        assert_eq!(one.and(&data).unwrap().0.len(), 2, "only the new one is added");
    }
}
