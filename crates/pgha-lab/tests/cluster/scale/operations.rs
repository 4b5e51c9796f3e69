//! The operations that the cases measure.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use pgha_lab::bench::Usage;
use pgha_lab::cluster::{ask_zookeeper, reinit};
use pgha_lab::faults::PGHA;
use pgha_lab::sql::Rows;
use pgha_lab::wait::until;

use super::trial::{LIMIT, Roles, Trial};

/// Between two polls that start a process on a host.
const PAUSE: Duration = Duration::from_millis(500);

pub(super) fn idle(trial: &Trial<'_>) -> Result<()> {
    let [usage] = Usage::watch(&[trial.settle()?.primary], &PGHA)?;
    trial.record(format!("agent and guard {:.2}% CPU and {:.1} MiB", usage.cpu, usage.memory));
    Ok(())
}

pub(super) fn switchover(trial: &Trial<'_>) -> Result<()> {
    let primary = trial.settle()?.primary;
    trial.under_load(|workload| {
        trial.outage("switchover", workload, || Ok(primary.run("pghactl switchover --yes").map(drop)?))?;
        ensure!(trial.await_healthy()?.primary.name() != primary.name(), "{} is still the primary", primary.name());
        Ok(())
    })
}

/// The primary loses power with WAL that no standby has, so it needs `pg_rewind` to rejoin.
pub(super) fn failover_and_rejoin(trial: &Trial<'_>) -> Result<()> {
    let Roles { primary, .. } = trial.settle()?;
    // Its loss would add an election to some trials.
    until("the move of ZooKeeper's leader off the primary's host", LIMIT, || {
        thread::sleep(PAUSE);
        let mode = primary.exec(&ask_zookeeper("srvr"))?.stdout;
        Ok(if mode.contains("Mode: follower") { Ok(()) } else { Err(mode) })
    })?;
    trial.under_load(|workload| {
        trial.outage("failover", workload, || {
            primary.cut()?;
            primary.run(
                "runuser -u postgres -- psql -Xq -c 'SET synchronous_commit = local' -c 'CREATE TABLE diverged ()'",
            )?;
            Ok(primary.power_off()?)
        })?;
        trial.time("rejoin", || {
            primary.power_on()?;
            trial.await_healthy()
        })?;
        let journal = primary.run("journalctl --unit=pgha-agent --boot --output=cat")?;
        ensure!(journal.contains("rewound"), "{} was not rewound:\n{journal}", primary.name());
        Ok(())
    })
}

pub(super) fn clone(trial: &Trial<'_>) -> Result<()> {
    let Roles { primary, synchronous } = trial.settle()?;
    trial.under_load(|_| {
        trial.time("clone", || {
            reinit(&primary, &synchronous, LIMIT)?;
            trial.await_healthy().map(drop)
        })
    })
}

/// The baseline of [`clone`]: the same copy without the agent. It is not removed, because ext4 without a journal is slow
/// to create files after many were deleted.
pub(super) fn bare_base_backup(trial: &Trial<'_>) -> Result<()> {
    const COPY: &str = r#"cd / && runuser -u postgres -- sh -ec '
        copy=$(mktemp --directory --tmpdir=/var/lib/postgresql)
        primary=$(psql -XAtc "SHOW primary_conninfo" | sed s/service=pgha/application_name=baseline/)
        pg_basebackup --pgdata="$copy" --dbname="$primary" --checkpoint=fast --no-sync
        sync --file-system "$copy"'"#;
    let standby = trial.settle()?.synchronous;
    trial.under_load(|_| trial.time("bare pg_basebackup", || Ok(standby.run(COPY).map(drop)?)))
}

/// A full backup, and then a PITR that undoes `damage`. `contents` is a query whose result the damage changes.
pub(super) fn backup_and_restore(trial: &Trial<'_>, contents: &str, damage: &str) -> Result<()> {
    let primary = trial.settle()?.primary;
    trial.under_load(|_| trial.time("backup", || Ok(primary.run("pghactl backup --full").map(drop)?)))?;
    let expected = trial.query(contents)?;
    let target = first(trial.query("SELECT pg_create_restore_point('scale')")?)?;
    trial.query(damage)?;
    ensure!(trial.query(contents)? != expected, "`{damage}` has changed nothing");
    let run = trial.time("restore", || trial.site.order("restore", &["--lsn", &target]))?;
    ensure!(run.code == Some(0), "exit status {:?}:\n{}", run.code, run.text);
    trial.await_healthy()?;
    trial.await_on_all_members(contents, &expected)
}

pub(super) fn first(rows: Rows) -> Result<String> {
    rows.into_iter().flatten().next().flatten().context("the query returned no value")
}
