//! Which backup is taken, and what becomes of one that failed: by the script that the archive's host runs.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on says where")]

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};

const SCRIPT: &str = include_str!("../../../units/lib/backup");

/// Runs it with a program in the place of pgBackRest, on a disk that is so full.
fn run(dir: &Path, program: &str, full: &str) -> Output {
    let df = dir.join("df");
    fs::write(&df, format!("#!/bin/sh\necho Use%\necho ' {full}%'\n")).unwrap();
    fs::set_permissions(&df, fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", dir.display(), std::env::var("PATH").unwrap());
    let script = SCRIPT.replace("/run/pgbackrest", dir.to_str().unwrap());
    Command::new("sh").args(["-c", &script, "backup"]).arg(dir).args(["t", program]).env("PATH", path).output().unwrap()
}

/// A full backup that was begun then, as `date` reads it.
fn has(dir: &Path, begun: &str) {
    let named = Command::new("date").arg(format!("--date={begun}")).arg("+%Y%m%d-%H%M%SF").output().unwrap();
    let backup = dir.join("backup/t").join(String::from_utf8(named.stdout).unwrap().trim());
    fs::create_dir_all(&backup).unwrap();
    fs::write(backup.join("backup.manifest"), "").unwrap();
}

#[test]
fn a_full_backup_is_taken_where_the_last_is_older_than_a_week() {
    let dir = tempfile::tempdir().unwrap();
    let kind = || {
        let said = String::from_utf8(run(dir.path(), "echo", "10").stdout).unwrap();
        said.split(' ').next().unwrap().to_owned()
    };
    fs::create_dir_all(dir.path().join("backup/t")).unwrap();
    assert_eq!(kind(), "--type=full");
    has(dir.path(), "8 days ago");
    assert_eq!(kind(), "--type=full", "last Sunday's has failed");
    has(dir.path(), "now");
    assert_eq!(kind(), "--type=diff");
}

#[test]
fn the_days_of_full_backups_can_be_chosen() {
    let dir = tempfile::tempdir().unwrap();
    has(dir.path(), "2 days ago");
    let kind = |full_day: &str| {
        let day = Command::new("date").arg(format!("--date={full_day}")).arg("+%u").output().unwrap().stdout;
        let mut command = Command::new("sh");
        command.args(["-c", SCRIPT, "backup"]).arg(dir.path()).args(["t", "echo"]);
        String::from_utf8(command.env("FULL_ON", String::from_utf8(day).unwrap()).output().unwrap().stdout).unwrap()
    };
    assert_eq!(kind("yesterday"), "--type=full backup\n");
    assert_eq!(kind("2 days ago"), "--type=diff backup\n");
}

#[test]
fn what_a_failed_backup_has_left_goes_where_the_disk_is_full() {
    let dir = tempfile::tempdir().unwrap();
    has(dir.path(), "yesterday");
    let left = dir.path().join("backup/t/20270131-023000F");
    fs::create_dir_all(&left).unwrap();
    fs::write(left.join("backup.manifest.copy"), "").unwrap();
    let complete = || fs::read_dir(dir.path().join("backup/t")).unwrap().count();
    assert_eq!(run(dir.path(), "true", "99").status.code(), Some(0));
    assert_eq!(run(dir.path(), "false", "50").status.code(), Some(1));
    assert_eq!(complete(), 2);
    let failed = run(dir.path(), "false", "99");
    assert_eq!((failed.status.code(), complete()), (Some(1), 1), "{failed:?}");
    assert!(!left.exists());
}
