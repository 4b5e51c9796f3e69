//! Removes failed backups from a full disk, where WAL needs the room. Otherwise they stay, and the next backup reuses their large files.

use std::fs;
use std::path::Path;

use nix::sys::statvfs::statvfs;

use super::report::log;
use super::settings::{Repository, Settings};
use super::state;

pub(super) fn remove_if_full(settings: &Settings, repository: &Repository) -> anyhow::Result<()> {
    let Some(directory) = &repository.directory else { return Ok(()) };
    let disk = statvfs(directory.as_path())?;
    if !is_full(disk.blocks().saturating_sub(disk.blocks_free()), disk.blocks_available()) {
        return Ok(());
    }
    // An operator may be running pgBackRest. From version 2.53 on, its lock has the repository's number.
    let lock =
        |suffix: &str| state::try_lock(&settings.run_dir.join(format!("{}-backup{suffix}.lock", settings.stanza)));
    let Some(_locks) = lock("")?.zip(lock(&format!("-{}", repository.number))?) else { return Ok(()) };
    remove_incomplete(&directory.join("backup").join(&settings.stanza))
}

/// Whether `df`, which rounds up, shows at least 95 %.
fn is_full(used: u64, available: u64) -> bool {
    u128::from(used) * 6 > u128::from(available) * 94
}

fn remove_incomplete(backups: &Path) -> anyhow::Result<()> {
    for entry in fs::read_dir(backups)? {
        let entry = entry?;
        let path = entry.path();
        let is_backup = entry.file_type()?.is_dir() && entry.file_name().to_string_lossy().contains('-');
        if is_backup && !path.join("backup.manifest").try_exists()? {
            fs::remove_dir_all(&path)?;
            log(format_args!("removed the incomplete backup {}: the disk is full", path.display()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_incomplete_backups_on_a_full_disk_are_removed() {
        assert_eq!([is_full(94, 6), is_full(95, 5), is_full(0, 0)], [false, true, false]);
        let directory = tempfile::tempdir().unwrap();
        let files = [
            "20270130-023000F/backup.manifest",
            "20270131-023000F/backup.manifest.copy",
            "backup.history/2027",
            "pgha-unexpired",
        ]
        .map(|name| directory.path().join(name));
        for file in &files {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        remove_incomplete(directory.path()).unwrap();
        assert_eq!(files.map(|file| file.exists()), [true, false, true, true]);
    }
}
