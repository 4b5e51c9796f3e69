//! 200 and 2,000 direct connections through HAProxy. Each inserts a row every five seconds, and reconnects after an error.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use pgha_lab::Target;
use pgha_lab::cluster::DATABASES;
use pgha_lab::disturbances::{self, ALL};
use pgha_lab::faults::PGHA;
use pgha_lab::wait::until;
use pgha_lab::workload::sessions::Port;
use pgha_lab::workload::{Settings, Workload};

use super::operations::{failover_and_rejoin, first, idle, switchover};
use super::trial::{LIMIT, Trial, case};
use crate::sections::Group;
use crate::site::Site;

const THINK_TIME: Duration = Duration::from_secs(5);
/// All clients may log in at once.
const TIMEOUT: Duration = Duration::from_mins(2);
/// Longer than the lease, so that PostgreSQL is frozen.
const NETWORK_OUTAGE: Duration = Duration::from_secs(10);
const SESSIONS: &str = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'";

pub(crate) fn group() -> Group {
    case(install, measure, [200, 2000])
}

fn install(site: &Site<'_>) -> Result<String> {
    site.extend("postgres.parameters.max_connections = 2100")?;
    site.converge()?;
    Ok("max_connections = 2100".to_owned())
}

fn measure(site: &Site<'_>, connections: usize) -> Result<String> {
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, most, most)?;
    let mut trial = Trial::new(site, &DATABASES)?;
    // A writer that gave up would queue behind the other logins again and again, and report an outage while they commit.
    (trial.writers.connect_timeout, trial.writers.statement_timeout) = (TIMEOUT, TIMEOUT);
    let login = trial.cluster.application(&site.secrets())?;
    let await_connected = || {
        until("a session of each client", LIMIT, || {
            std::thread::sleep(Duration::from_millis(500));
            let sessions = trial.query(SESSIONS).and_then(first).map_err(|error| error.to_string());
            Ok(sessions.and_then(|it| if it.parse().is_ok_and(|n: usize| n >= connections) { Ok(()) } else { Err(it) }))
        })
    };
    // Otherwise each backend weighs as much as the agent, whatever the units' `CPUWeight`.
    let weigh = || -> Result<()> {
        trial.await_healthy()?;
        Ok(DATABASES.iter().try_for_each(|name| site.lab.host(name)?.share_cpu(&Target::process("postgres")))?)
    };
    weigh()?;
    trial.record(format!("{connections} connections"));
    let clients = Workload::start(Settings {
        writers: connections.try_into()?,
        think_time: Some(THINK_TIME),
        ..trial.writers.clone()
    })?;
    let primary = trial.await_healthy()?.primary;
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
        weigh()?;
        let before = timeline()?;
        operation(&trial)?;
        await_connected()?;
        ensure!(timeline()? == before + 1, "the clients' logins have caused another failover");
    }
    let report = clients.finish()?;
    ensure!(report.holds(), "{report}");
    Ok(trial.finish())
}
