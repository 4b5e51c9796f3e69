//! The upgrade under load, and its write gap beside a bare `pg_upgrade`, a switchover and the rehearsal's estimate.

use std::time::UNIX_EPOCH;

use anyhow::{Context as _, Result, ensure};
use pgha_lab::cluster::BALANCER;

use super::clients::Clients;
use super::profile;
use super::setup::{
    NEW, UPGRADE, await_standbys, begin_at_old, check_contents, on_primary, primary, superuser, version, who_logged,
};
use crate::pooler::setup::libpq;
use crate::site::Site;
use crate::sites::consumer::Consumer;
use crate::sites::health::await_result;
use crate::sites::layout::query;
use crate::sites::section::CLONE;
use crate::steps::run;

/// What the goal derives from, in seconds.
#[derive(Clone, Copy)]
pub(super) struct Baseline {
    bare: f64,
    switchover: f64,
}

impl Baseline {
    /// The clients keep writing.
    pub(super) fn measure(site: &Site<'_>, start: fn(&Site<'_>) -> Result<Clients>) -> Result<(Self, Clients)> {
        if !site.lab.host(primary(site)?)?.exec("test -d /usr/lib/postgresql/17")?.success() {
            run(site, &format!("{UPGRADE} --rehearse"))?;
        }
        let bare = on_primary(site, "bash", include_str!("bare.sh"))?;
        let bare: f64 = bare.lines().next().unwrap_or_default().parse().context(bare.clone())?;
        await_standbys(site, 2)?;
        let clients = start(site)?;
        site.lab.host(primary(site)?)?.run("pghactl switchover --yes")?;
        await_standbys(site, 2)?;
        Ok((Self { bare, switchover: clients.lap()?.as_secs_f64() }, clients))
    }

    /// `gap` is that of the only upgrade since this Unix time.
    pub(super) fn compare(self, site: &Site<'_>, gap: f64, since: u64) -> Result<String> {
        let (Self { bare, switchover }, phases) = (self, profile::describe(site, since, gap)?);
        let (goal, ratio) = (1.5f64.mul_add(bare, switchover), (gap - switchover) / bare);
        Ok(format!(
            "write gap {gap:.1} s ({phases}); bare pg_upgrade {bare:.1} s, switchover {switchover:.1} s, goal {goal:.1} s, \
             ratio {ratio:.2}"
        ))
    }
}

/// `pg_upgrade` drops the slots of version 15. The consumer misses no row, not even that of a job that runs as soon as
/// `pg_cron` starts, and the linked standby gets the slot.
pub(crate) fn consumer(site: &Site<'_>) -> Result<String> {
    const SLOT: &str = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'cdc' AND NOT temporary";
    const JOB: &str = "CREATE EXTENSION IF NOT EXISTS pg_cron;
        SELECT cron.schedule('@reboot', $$INSERT INTO pgha_workload SELECT 'cron', 0, current_setting('server_version_num')::int / 10000$$)";
    begin_at_old(site)?;
    let server = superuser(site, BALANCER)?;
    let declare = |slot: &str| site.lab.host("db1")?.run(&format!("pghactl config set 'slots.cdc={slot}'"));
    declare(r#"{"type": "logical", "database": "app", "plugin": "test_decoding"}"#)?;
    await_result(&server, &format!("{SLOT} AND confirmed_flush_lsn IS NOT NULL"), "1")?;
    let consumer = Consumer::spawn(site, libpq(site, "pg_recvlogical", &server).arg("--dbname=app"))?;
    let clients = Clients::start(site)?;
    for standby in site.cluster()?.await_roles(2, pgha_lab::faults::CONVERGED)?.replicas {
        await_result(&superuser(site, standby)?, SLOT, "1")?;
    }
    await_standbys(site, 2)?;
    query(&server, JOB)?;
    run(site, UPGRADE)?;
    let gap = clients.lap()?;
    await_result(&server, "SELECT max(seq) FROM pgha_workload WHERE run = 'cron'", &NEW.to_string())?;
    query(&server, "DROP EXTENSION pg_cron")?;
    for standby in site.cluster()?.await_roles(1, pgha_lab::faults::CONVERGED)?.replicas {
        await_result(&superuser(site, standby)?, SLOT, "1")?;
    }
    let note = format!("write gap {gap:.2?}; {}; {}", clients.finish(false)?, consumer.await_rows(site, &server)?);
    declare("null")?;
    Ok(note)
}

pub(crate) fn small(site: &Site<'_>) -> Result<String> {
    begin_at_old(site)?;
    let ((baseline, clients), since) = (Baseline::measure(site, Clients::start)?, UNIX_EPOCH.elapsed()?.as_secs());
    let output = run(site, UPGRADE)?;
    let gap = clients.lap()?.as_secs_f64();
    let rows = clients.finish(false)?;

    let estimate = output.split_once("expected outage: ").and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
    let estimate: f64 = estimate.with_context(|| format!("no estimate:\n{output}"))?;
    let refused = who_logged(site, "cannot log in to the pooler", since)?;
    ensure!(refused.is_empty(), "new pooled logins have failed for {refused:?}");
    let cloned = who_logged(site, CLONE, since)?;
    ensure!(version(site)? == NEW && cloned.is_empty(), "recloned: {cloned:?}\n{output}");
    let outdated = "SELECT name FROM pg_available_extensions WHERE installed_version <> default_version";
    let outdated = query(&superuser(site, BALANCER)?, outdated)?;
    ensure!(outdated.is_empty(), "these extensions were not updated: {outdated}");
    check_contents(site)?;
    ensure!(!output.contains("needs action"), "an ordinary upgrade has a warning:\n{output}");
    Ok(format!("{}; estimate {estimate:.1} s; {rows}", baseline.compare(site, gap, since)?))
}
