//! Switchovers, and what they cost the clients that write.

use anyhow::{Result, ensure};
use pgha_lab::{
    Host, Output,
    cluster::{Cluster, Complete, DATABASES},
    faults::{CONVERGED, PGHA},
    wait::until,
    workload::{Settings, Workload},
};

use crate::zookeeper;

/// The longest write gap, in seconds. Coarse, because the hosts share their CPUs; the notes have the measured ratios.
const GAP: f64 = 8.0;
/// Rows that show that clients write.
const SOME_ROWS: usize = 50;

/// Waits for a complete cluster in which every member has this many logical slots.
pub(crate) fn await_slots(cluster: &Cluster<'_>, slots: usize) -> Result<Complete> {
    let query = "SELECT count(*) FROM pg_replication_slots WHERE confirmed_flush_lsn IS NOT NULL AND NOT temporary";
    for name in DATABASES {
        // On 17, an idle consumer's slot is copied only by a restart, for which the standbys take turns after 45 s.
        until(&format!("{slots} logical slots on {name}"), 2 * CONVERGED, || {
            Ok(match cluster.ask(name, query) {
                Ok(rows) if rows == [[Some(slots.to_string())]] => Ok(()),
                other => Err(format!("{other:?}")),
            })
        })?;
        // The primary judges a candidate by its znode, which follows PostgreSQL by up to a heartbeat.
        let host = cluster.host(name)?;
        until(&format!("{slots} logical slots in the znode of {name}"), CONVERGED, || {
            Ok(match zookeeper::get(&host, &format!("members/{name}")) {
                Ok(member) if member["pgha_logical_slots"].as_array().map(Vec::len) == Some(slots) => Ok(()),
                other => Err(format!("{other:?}")),
            })
        })?;
    }
    Ok(cluster.await_complete(CONVERGED)?)
}

/// The primary, whatever the state of the standbys.
pub(super) fn primary(cluster: &Cluster<'_>) -> Result<Host> {
    Ok(cluster.host(cluster.await_roles(0, CONVERGED)?.primary()?)?)
}

/// Requests a switchover to the synchronous standby.
pub(super) fn request(cluster: &Cluster<'_>, before: &Complete) -> Result<Output> {
    Ok(cluster.host(&before.other)?.exec(&(PGHA.switchover)(&before.primary, &before.sync))?)
}

/// Switches over to the synchronous standby, and waits until both standbys stream from it.
pub(super) fn switch(cluster: &Cluster<'_>) -> Result<Complete> {
    let before = cluster.await_complete(CONVERGED)?;
    let output = request(cluster, &before)?;
    let after = cluster.await_complete(CONVERGED)?;
    ensure!(output.success(), "the switchover failed: {}{}", output.stdout, output.stderr);
    ensure!(after.primary == before.sync, "{} is the primary instead of {}", after.primary, before.sync);
    Ok(after)
}

/// The write gap of a switchover in seconds. It must lose no row, and the former primary must need no rewind.
pub(super) fn write_gap(cluster: &Cluster<'_>, switch: impl FnOnce() -> Result<Complete>) -> Result<f64> {
    let former = primary(cluster)?;
    let rewinds_before = rewinds(&former)?;
    let workload = Workload::start(Settings::paced(cluster.balancer.clone()))?;
    workload.await_more(SOME_ROWS, CONVERGED)?;
    switch()?;
    workload.await_more(SOME_ROWS, CONVERGED)?;
    let report = workload.finish()?;
    ensure!(report.holds() && report.longest_gap < GAP, "at most {GAP} s without writes, and no lost row:\n{report}");
    ensure!(rewinds(&former)? == rewinds_before, "{} was rewound or recloned", former.name());
    Ok(report.longest_gap)
}

/// A section's note on a write gap and that of a plain switchover.
pub(super) fn compared(gap: f64, plain: f64) -> String {
    format!("write gap {gap:.2} s, {:.1} times the plain {plain:.2} s", gap / plain)
}

/// How many rewinds and clones a member's agent has logged.
fn rewinds(host: &Host) -> Result<usize> {
    let log = host.run("journalctl --no-pager --output=cat --unit=pgha-agent")?;
    Ok(log.matches("rewound source=").count() + log.matches("cloned source=").count())
}
