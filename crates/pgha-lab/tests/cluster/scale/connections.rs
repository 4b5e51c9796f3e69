//! 200 and 2,000 direct connections through HAProxy.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use pgha_lab::cluster::DATABASES;
use pgha_lab::disturbances::{self, ALL};
use pgha_lab::faults::PGHA;
use pgha_lab::workload::crowd::{self, MAX_CONNECTIONS, SESSIONS, TIMEOUT};
use pgha_lab::workload::sessions::Port;

use super::operations::{failover_and_rejoin, first, idle, switchover};
use super::trial::{Trial, case};
use crate::sections::Group;
use crate::site::Site;

/// Longer than the lease, so that PostgreSQL is frozen.
const NETWORK_OUTAGE: Duration = Duration::from_secs(10);

pub(crate) fn group() -> Group {
    case(install, measure, [200, 2000])
}

fn install(site: &Site<'_>) -> Result<String> {
    site.extend(&format!("postgres.parameters.max_connections = {MAX_CONNECTIONS}"))?;
    site.converge()?;
    Ok(format!("max_connections = {MAX_CONNECTIONS}"))
}

fn measure(site: &Site<'_>, connections: usize) -> Result<String> {
    let mut trial = Trial::new(site, &DATABASES)?;
    // A writer that gave up would queue behind the other logins again and again, and report an outage while they commit.
    (trial.writers.connect_timeout, trial.writers.statement_timeout) = (TIMEOUT, TIMEOUT);
    let login = trial.cluster.application(&site.secrets())?;
    let (primary, count) = (trial.await_healthy()?.primary, u32::try_from(connections)?);
    let await_connected = || crowd::await_connected(&trial.cluster, count);
    trial.record(format!("{connections} connections"));
    let clients = crowd::start(&trial.cluster, &login, count)?;
    trial.time("logins", || Ok(await_connected()?))?;
    let now = first(trial.query("SELECT now()")?)?;
    idle(&trial)?;

    let network_out = ALL.iter().find(|it| it.slug == "network-out").context("no such disturbance")?;
    let beside = disturbances::Trial {
        uri: None,
        cluster: &trial.cluster,
        software: &PGHA,
        login: &login,
        ports: &Port::DIRECT,
    };
    trial.record(format!("network out for {NETWORK_OUTAGE:?}: {}", beside.run(network_out, NETWORK_OUTAGE)?));
    let kept: usize = first(trial.query(&format!("{SESSIONS} AND backend_start < '{now}'"))?)?.parse()?;
    ensure!(kept == connections, "{kept} sessions have outlasted the network outage");
    ensure!(trial.await_healthy()?.primary.name() == primary.name(), "{} is no longer the primary", primary.name());

    let timeline = || -> Result<u32> {
        let hex = first(trial.query("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)")?)?;
        Ok(u32::from_str_radix(&hex, 16)?)
    };
    for operation in [switchover, failover_and_rejoin] {
        trial.await_healthy()?;
        crowd::share_cpu(&trial.cluster)?;
        let before = timeline()?;
        operation(&trial)?;
        await_connected()?;
        ensure!(timeline()? == before + 1, "the clients' logins have caused another failover");
    }
    let report = clients.finish()?;
    ensure!(report.holds(), "{report}");
    Ok(trial.finish())
}
