//! Takes backups in the lab's repository, and damages it for the duration of a check.

use std::{thread, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::Host;
use pgha_lab::cluster::{BALANCER, Cluster};
use pgha_lab::wait::until;
use serde_json::Value;

use super::data::{LIMIT, await_writable, insert, now, value};
use crate::recovery::archived;

const REPOSITORY: &str = "/var/lib/pgbackrest";

/// What `pghactl backups` reports.
pub(super) fn catalog(cluster: &Cluster<'_>) -> Result<Value> {
    Ok(serde_json::from_str(&cluster.host("db1")?.run("pghactl backups --format json")?)?)
}

/// Takes a full backup after those that are running.
pub(super) fn take_backup(cluster: &Cluster<'_>) -> Result<()> {
    await_backups(cluster)?;
    let unit = "pgha-backup-full";
    cluster.host(BALANCER)?.run(&format!("systemctl start {unit} || {{ journalctl -u {unit} -n 30 >&2; false; }}"))?;
    // The end of a backup is known to the second, and a target must come after it.
    thread::sleep(Duration::from_secs(2));
    Ok(())
}

/// Waits until no backup is running.
pub(crate) fn await_backups(cluster: &Cluster<'_>) -> Result<()> {
    let host = cluster.host(BALANCER)?;
    Ok(until("the end of the backup", LIMIT, || {
        let jobs = host.run("systemctl list-jobs")?;
        Ok(if jobs.contains("pgha-backup") { Err(jobs) } else { Ok(()) })
    })?)
}

/// Waits for the backup that a restore has started, and checks that it is a full one of the primary's timeline.
pub(super) fn await_backup_after_restore(cluster: &Cluster<'_>) -> Result<()> {
    await_backups(cluster)?;
    await_writable(cluster)?;
    let timeline = value(cluster, "SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)")?;
    let host = cluster.host(BALANCER)?;
    let info: Value =
        serde_json::from_str(&host.run("runuser -u postgres -- pgbackrest --stanza=main --output=json info")?)?;
    let newest = info[0]["backup"].as_array().and_then(|backups| backups.last()).context("there is no backup")?;
    let is_on_timeline = newest["archive"]["start"].as_str().is_some_and(|segment| segment.starts_with(&timeline));
    let journal = host.journal("pgha-backup-full", 30)?;
    ensure!(newest["type"] == "full" && is_on_timeline, "no full backup of timeline {timeline}: {newest}\n{journal}");
    thread::sleep(Duration::from_secs(2));
    Ok(())
}

/// Runs `check` while a file in each bundle of every backup is damaged. The bundle keeps its size.
pub(super) fn with_damaged_backups(cluster: &Cluster<'_>, check: impl FnOnce() -> Result<()>) -> Result<()> {
    let files = format!("$(find {REPOSITORY}/backup/main -path '*/bundle/*' -type f)");
    let damage = "dd if=/dev/urandom of=$file bs=16 seek=2 count=4 conv=notrunc status=none";
    with_changed_files(&cluster.host(BALANCER)?, &files, damage, check)
}

/// Archives three segments with rows of `table`, and runs `check` while the second is missing. It gets a time in the third.
pub(super) fn with_missing_segment(
    cluster: &Cluster<'_>,
    table: &str,
    check: impl FnOnce(&str, &str) -> Result<()>,
) -> Result<()> {
    cluster.write(&insert(table))?;
    archived(cluster)?;
    cluster.write(&insert(table))?;
    let segment = value(cluster, "SELECT pg_walfile_name(pg_current_wal_insert_lsn())")?;
    archived(cluster)?;
    // The repository knows to the second when a segment arrived.
    thread::sleep(Duration::from_secs(2));
    cluster.write(&insert(table))?;
    let time = now(cluster)?;
    cluster.write(&insert(table))?;
    archived(cluster)?;
    let files = format!("$(find {REPOSITORY}/archive/main -name '{segment}-*')");
    with_changed_files(&cluster.host(BALANCER)?, &files, "rm $file", || check(&segment, &time))
}

/// Runs `check` while the archive host has another passphrase than the repository.
pub(super) fn with_wrong_passphrase(cluster: &Cluster<'_>, check: impl FnOnce() -> Result<()>) -> Result<()> {
    let change = "sed -i 's/^repo1-cipher-pass=/&wrong/' $file";
    with_changed_files(&cluster.host(BALANCER)?, "/etc/pgbackrest/pgbackrest.conf", change, check)
}

/// Applies `change` to each `$file` of `files`, runs `check`, and puts the files back whatever its result.
pub(super) fn with_changed_files(
    host: &Host,
    files: &str,
    change: &str,
    check: impl FnOnce() -> Result<()>,
) -> Result<()> {
    // The archive check would otherwise repair the repository with a new backup.
    let timer = |verb: &str| {
        let command = format!("systemctl {verb} pgha-archive-check.timer");
        if host.name() == BALANCER { host.run(&command).map(drop) } else { Ok(()) }
    };
    timer("stop")?;
    host.run(&format!(
        "set -e; files=\"{files}\"; test -n \"$files\"; umask 077; tar -cPf /root/originals.tar $files; \
         for file in $files; do {change}; done"
    ))?;
    let result = check();
    host.run("tar -xpPf /root/originals.tar && rm /root/originals.tar")?;
    timer("start")?;
    result
}
