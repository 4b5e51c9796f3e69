//! Whether the cluster's current version has a backup.

use std::time::Duration;

use pgha_core::pgbackrest::Stanza;

use super::refusal::refusal;
use crate::engine::archive_upgrade::full_backup;
use crate::engine::outcome::Outcome;
use crate::engine::stages::Hosts;
use crate::host::remote::Remote;
use crate::inventory::model::Archive;
use crate::output::event::Failure;
use crate::roles::pgbackrest::names::CONFIG;

const STEP: &str = "check the backups";
const UNITS: &str = "'pgha-backup*.service' pgha-archive-check.service";
const INTERVAL: Duration = Duration::from_secs(2);

/// Starts a full backup, unless an earlier run has completed one.
pub(crate) async fn start(hosts: &Hosts<'_>) -> Result<(), Outcome> {
    if let Some(remote) = archive_host(hosts).map_err(|it| hosts.fail(it))?
        && exists(hosts, remote).await.map_err(|it| hosts.fail(it))?
    {
        return Ok(());
    }
    full_backup(hosts).await
}

/// Fails without a backup, but waits for one that is running. A directory archive has none.
pub(crate) async fn require(hosts: &Hosts<'_>) -> Result<(), Failure> {
    let Some(remote) = archive_host(hosts)? else { return Ok(()) };
    let mut is_reported = false;
    loop {
        let is_running = remote.runs_any(STEP, UNITS).await?;
        if exists(hosts, remote).await? || is_running && hosts.options.read_only {
            return Ok(());
        }
        if !is_running || hosts.options.interrupt.is_requested() {
            let hint = "see `pghactl backups`, take one with `pghactl backup --full`, and run the same command again";
            return Err(refusal("the cluster's current version has no backup", hint));
        }
        if !std::mem::replace(&mut is_reported, true) {
            hosts.report_wait(remote, STEP, "a backup is running");
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

fn archive_host<'a>(hosts: &'a Hosts<'a>) -> Result<Option<&'a Remote<'a>>, Failure> {
    let Archive::Pgbackrest { host, .. } = &hosts.blueprint.cluster.archive else { return Ok(None) };
    let hint = "run the same command again when it is back; --finish --force does without a backup";
    let remote = hosts.remotes.iter().find(|remote| remote.name() == *host);
    remote.map(Some).ok_or_else(|| refusal(format!("the archive host {host} is unreachable"), hint))
}

async fn exists(hosts: &Hosts<'_>, remote: &Remote<'_>) -> Result<bool, Failure> {
    let command = format!("pgbackrest --config={CONFIG} --stanza={} --output=json info", hosts.blueprint.cluster.name);
    let info = remote.output_as_postgres(STEP, &command).await?;
    let stanza = Stanza::parse(info.as_bytes()).map_err(|error| remote.failure(STEP, error.to_string()))?;
    Ok(stanza.repositories().into_iter().any(|repository| stanza.backups(repository).next().is_some()))
}
