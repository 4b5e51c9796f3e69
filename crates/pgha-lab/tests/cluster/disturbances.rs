//! Disturbances end no session on the direct or the pooled ports, and riding them out weakens no fencing.
//!
//! `PGHA_SECONDS` sets the duration of each disturbance.

use std::{env, time::Duration};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{
    disturbances::{Disturbance, Expectation, PRIMARY_PAUSED, Trial, frozen_primary_answers_nothing},
    faults::{self, CONVERGED, PGHA},
    wait::until,
    workload::sessions::Port,
};

use crate::site::Site;

/// Longer than the lease and than a ZooKeeper session.
const SECONDS: u64 = 20;

pub(crate) fn install(site: &Site<'_>) -> Result<String> {
    site.extend("[pooler]")?;
    site.converge()?;
    Ok(format!("{} is primary", site.cluster()?.await_complete(CONVERGED)?.primary))
}

pub(crate) fn ridden_out(site: &Site<'_>, disturbance: &Disturbance) -> Result<String> {
    let seconds = env::var("PGHA_SECONDS").map_or(Ok(SECONDS), |text| text.parse()).context("PGHA_SECONDS")?;
    check(site, disturbance, seconds, disturbance.expectation)
}

fn check(site: &Site<'_>, disturbance: &Disturbance, seconds: u64, expectation: Expectation) -> Result<String> {
    let cluster = &site.cluster()?;
    let (login, ports) = (&cluster.application(&site.secrets())?, &[Port::DIRECT, Port::POOLED].concat());
    let outcome =
        Trial { cluster, software: &PGHA, login, ports, uri: None }.run(disturbance, Duration::from_secs(seconds))?;
    ensure!(outcome.meets(expectation), "expected {expectation:?}, but {outcome:#}");
    Ok(outcome.to_string())
}

pub(crate) fn superseded(site: &Site<'_>, synchronous: bool) -> Result<String> {
    let cluster = site.cluster()?;
    faults::leave_zookeeper_alone(&cluster)?;
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    faults::await_zookeeper(&cluster, Duration::ZERO)?;
    set_synchronous(site, synchronous)?;
    until("the change of the replication mode", CONVERGED, || {
        let rows = cluster.write("SELECT application_name FROM pg_stat_replication WHERE sync_state <> 'async'")?;
        Ok(if rows.is_empty() == synchronous { Err(format!("synchronous standbys: {rows:?}")) } else { Ok(()) })
    })?;
    let successor = frozen_primary_answers_nothing(&cluster, &primary)?;
    set_synchronous(site, true)?;
    cluster.await_complete(CONVERGED)?;
    Ok(format!("{successor} took over, and {} closed its sessions without a response", primary.name()))
}

pub(crate) fn set_failover_delay(site: &Site<'_>) -> Result<String> {
    site.extend("[cluster]\nfailover_delay = 15")?;
    site.converge()?;
    let plan = site.install(&site.inventory(), &["--plan", "--check"])?;
    ensure!(plan.code == Some(0), "the plan is not empty:\n{}", plan.text);
    Ok("15 s".to_owned())
}

pub(crate) fn pause_within_delay(site: &Site<'_>) -> Result<String> {
    check(site, &PRIMARY_PAUSED, 10, Expectation::SessionsSurvive)
}

/// Undoes what a failed section may have left.
pub(crate) fn repair(site: &Site<'_>) -> Result<()> {
    site.lab.in_parallel(pgha_lab::Host::heal)?;
    set_synchronous(site, true)?;
    Ok(faults::repair(&site.cluster()?)?)
}

/// An agent refuses this until it has reconnected to ZooKeeper.
fn set_synchronous(site: &Site<'_>, on: bool) -> Result<()> {
    let host = site.lab.host("db1")?;
    Ok(until("the change of synchronous_mode", CONVERGED, || {
        let set = host.exec(&format!("pghactl config set synchronous_mode={on}"))?;
        Ok(if set.success() { Ok(()) } else { Err(set.stderr) })
    })?)
}
