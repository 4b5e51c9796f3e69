//! `pghactl backup`, and the member from which a backup is taken.

use std::time::Duration;

use anyhow::{Result, ensure};
use pgha_lab::cluster::BALANCER;
use pgha_lab::sql::Server;
use pgha_lab::wait::until;

use super::support::{LIMIT, await_finding, await_first_backup, labels};
use crate::site::Site;

/// A backup comes from a standby, and goes on when `pghactl` is killed.
pub(crate) fn on_request(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    cluster.await_complete(LIMIT)?;
    await_first_backup(cluster, 1)?;
    let host = cluster.host("db2")?;
    let output = host.run("pghactl backup")?;
    let before = labels(cluster, 1)?;
    let label = before.last().cloned().unwrap_or_default();
    ensure!(label.ends_with('D') && output.contains(&format!("backup {label} is complete")), "{label}: {output}");
    ensure!(output.contains("backing up from standby db") && !output.contains("the primary"), "{output}");
    // With the reader gone, pghactl ends at its second line of output.
    host.run("pghactl backup --full | head --lines=1")?;
    until("the full backup", LIMIT, || {
        let after = labels(cluster, 1).map_err(|error| error.to_string());
        let is_new = |label: &String| label.ends_with('F') && !before.contains(label);
        Ok(after.and_then(|after| if after.iter().any(is_new) { Ok(()) } else { Err(format!("{after:?}")) }))
    })?;
    Ok(label)
}

/// The standbys look healthy to the agents, but pgBackRest cannot reach them.
pub(crate) fn fallback_to_primary(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let members = cluster.await_complete(LIMIT)?;
    // A server that rejects the archive host fails at once, whereas pgBackRest retries a stopped one for a minute.
    let edit = |script: &str| {
        [&members.sync, &members.other].into_iter().try_for_each(|name| {
            let command =
                format!("sed -i '{script}' /etc/pgbackrest/pgbackrest.conf && systemctl restart pgha-pgbackrest");
            cluster.host(name)?.run(&command).map(drop)
        })
    };
    edit(&format!("s/^tls-server-auth={BALANCER}=/tls-server-auth=another=/"))?;
    let output = cluster.host(&members.primary)?.run("pghactl backup");
    edit(&format!("s/^tls-server-auth=another=/tls-server-auth={BALANCER}=/"))?;
    let output = output?;
    let (_, fallback) = output.split_once("repo1: failed: ").unwrap_or_default();
    ensure!(fallback.contains("backing up from the primary") && fallback.contains("is complete"), "{output}");
    Ok(format!("from {}", members.primary))
}

/// Timeouts that are meant for applications do not cancel a backup.
pub(crate) fn application_timeouts(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    await_first_backup(cluster, 1)?;
    cluster.write("ALTER DATABASE postgres SET idle_session_timeout = '500ms'")?;
    let output = cluster.host("db1")?.run("pghactl backup --full");
    // A session in that database could time out before its statement.
    let exempt = Server { database: "template1".to_owned(), ..cluster.balancer.clone() };
    exempt.query("ALTER DATABASE postgres RESET idle_session_timeout", Duration::from_secs(30))?;
    let output = output?;
    ensure!(!output.contains("failed"), "{output}");
    Ok("despite idle_session_timeout".to_owned())
}

/// A backup is not repeated if only the expire after it fails.
pub(crate) fn failed_expire(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    await_first_backup(cluster, 1)?;
    // pgBackRest removes the directories of backups that it does not know, and cannot remove this one.
    let (host, stuck) = (cluster.host(BALANCER)?, "/var/lib/pgbackrest/backup/main/20010101-000000F");
    host.run(&format!("mkdir --parents {stuck}/pg_data"))?;
    let output = cluster.host("db1")?.run("pghactl backup");
    host.run(&format!("rm --recursive {stuck}"))?;
    let output = output?;
    ensure!(output.matches("is complete").count() == 1 && output.contains("were not expired"), "{output}");
    await_finding(cluster, "expire_failed", true)?;
    cluster.host("db1")?.run("pghactl backup")?;
    await_finding(cluster, "expire_failed", false)?;
    Ok("one backup, and a finding until the next".to_owned())
}
