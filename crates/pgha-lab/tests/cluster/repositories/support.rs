//! What the sections on repositories share: pgBackRest's view of a repository, and writing and archiving WAL.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use pgha_lab::cluster::{BALANCER, Cluster};
use pgha_lab::wait::until;
use serde_json::Value;

pub(super) const LIMIT: Duration = Duration::from_secs(180);
pub(super) const PGBACKREST: &str = "runuser -u postgres -- pgbackrest --stanza=main";

/// The labels of a repository's backups, the oldest first.
pub(super) fn labels(cluster: &Cluster<'_>, repository: u8) -> Result<Vec<String>> {
    let text = cluster.host(BALANCER)?.run(&format!("{PGBACKREST} --repo={repository} --output=json info"))?;
    let info: Value = serde_json::from_str(&text)?;
    let backups = info[0]["backup"].as_array().with_context(|| format!("no backups in {text}"))?;
    Ok(backups.iter().filter_map(|backup| Some(backup["label"].as_str()?.to_owned())).collect())
}

/// Waits for the backup that the installer has started.
pub(super) fn await_first_backup(cluster: &Cluster<'_>, repository: u8) -> Result<()> {
    let host = cluster.host(BALANCER)?;
    until("the first backup", LIMIT, || {
        let state = host.run("systemctl show --property=ActiveState --value pgha-backup")?;
        Ok(if state.trim() == "inactive" { Ok(()) } else { Err(host.journal("pgha-backup", 20)?) })
    })?;
    ensure!(!labels(cluster, repository)?.is_empty(), "repo{repository} has no backup");
    Ok(())
}

/// Fails if the archive check finds a repository without backup, or with a gap in its WAL.
pub(super) fn ensure_no_gap(cluster: &Cluster<'_>) -> Result<()> {
    let host = cluster.host(BALANCER)?;
    // The first start may join a check that began earlier.
    host.exec("systemctl start pgha-archive-check")?;
    host.run("systemctl start pgha-archive-check")?;
    let gaps = host.run("find /var/lib/pgha-archive -name gap -exec cat {} +")?;
    ensure!(gaps.is_empty(), "{gaps}");
    Ok(())
}

/// Completes a WAL segment that has `rows` new rows of the table `filler`, and returns its name.
pub(super) fn write_segment(cluster: &Cluster<'_>, rows: u32) -> Result<String> {
    cluster.write(&format!(
        "CREATE TABLE IF NOT EXISTS filler (hash text); INSERT INTO filler SELECT md5(n::text) FROM generate_series(1, {rows}) n"
    ))?;
    value(cluster, "SELECT pg_walfile_name(pg_switch_wal())")
}

/// Fails unless `segment` can be fetched from the repository.
pub(super) fn ensure_archived(cluster: &Cluster<'_>, repository: u8, segment: &str) -> Result<()> {
    let fetch = format!("{PGBACKREST} --repo={repository} archive-get {segment} /tmp/fetched && rm /tmp/fetched");
    cluster.host("db1")?.run(&fetch).with_context(|| format!("{segment} is missing in repo{repository}"))?;
    Ok(())
}

/// Waits until `pghactl why` reports a finding, or until it no longer does.
pub(super) fn await_finding(cluster: &Cluster<'_>, code: &str, is_reported: bool) -> Result<()> {
    let what = format!("{code} to be {}", if is_reported { "reported" } else { "cleared" });
    Ok(until(&what, LIMIT, || {
        let report = cluster.host("db1")?.run("pghactl why --format json")?;
        Ok(if report.contains(code) == is_reported { Ok(()) } else { Err(report) })
    })?)
}

/// The first value that a query returns on the primary.
pub(super) fn value(cluster: &Cluster<'_>, query: &str) -> Result<String> {
    cluster.write(query)?.into_iter().flatten().next().flatten().with_context(|| format!("no value from {query}"))
}
