//! Sessions that remain in HAProxy's old process after a reload learn of a failover as soon as new ones.

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{
    Host,
    cluster::{BALANCER, Cluster},
    faults::{self, CONVERGED},
    wait::until,
};

use crate::site::Site;

const STATEMENT: &str = "SELECT pg_sleep(600)";
const TIMEOUT: Duration = Duration::from_secs(90);
/// The old process queries the new one five times a second.
const TOLERANCE: Duration = Duration::from_secs(1);

pub(crate) fn reloaded(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let primary = cluster.await_complete(CONVERGED)?.primary;
    faults::await_zookeeper(cluster, Duration::ZERO)?;
    let [old, new] = thread::scope(|scope| -> Result<_> {
        let old = scope.spawn(|| end_of_session(cluster));
        await_sessions(cluster, &primary, 1)?;
        reinstall(&cluster.host(BALANCER)?)?;
        let new = scope.spawn(|| end_of_session(cluster));
        await_sessions(cluster, &primary, 2)?;
        ensure!(!old.is_finished(), "the package has restarted HAProxy instead of reloading it");
        let cut = Instant::now();
        cluster.host(&primary)?.power_off()?;
        let old = old.join().ok().context("the old client has panicked")??;
        let new = new.join().ok().context("the new client has panicked")??;
        Ok([old, new].map(|end| end.duration_since(cut)))
    })?;
    faults::repair(cluster)?;
    let note = format!("the old session was closed after {old:.1?}, the new one after {new:.1?}");
    ensure!(old <= new + TOLERANCE, "{note}");
    Ok(note)
}

fn end_of_session(cluster: &Cluster<'_>) -> Result<Instant> {
    let begun = Instant::now();
    let result = cluster.balancer.query(STATEMENT, TIMEOUT);
    ensure!(result.is_err() && begun.elapsed() < TIMEOUT, "the session was not closed: {result:?}");
    Ok(Instant::now())
}

fn await_sessions(cluster: &Cluster<'_>, primary: &str, count: usize) -> Result<()> {
    Ok(until("the clients' statements", CONVERGED, || {
        let rows = cluster.ask(primary, &format!("SELECT pid FROM pg_stat_activity WHERE query = '{STATEMENT}'"))?;
        Ok(if rows.len() == count { Ok(()) } else { Err(format!("{rows:?}")) })
    })?)
}

/// Returns when only the new process accepts clients.
fn reinstall(balancer: &Host) -> Result<()> {
    let old = format!("pid={},", balancer.run("pgrep --newest --exact haproxy")?.trim());
    balancer.run("DEBIAN_FRONTEND=noninteractive apt-get install --reinstall --yes haproxy")?;
    Ok(until("the reload of HAProxy", CONVERGED, || {
        let listeners = balancer.run("ss -Hltnp sport = :5432")?;
        Ok(if listeners.contains("haproxy") && !listeners.contains(&old) { Ok(()) } else { Err(listeners) })
    })?)
}
