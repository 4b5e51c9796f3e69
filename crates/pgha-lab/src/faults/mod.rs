//! Fault tests: each injects a fault into an installed cluster while clients write through HAProxy. No acknowledged row
//! may be lost, no two servers may acknowledge writes, no former primary may answer, the outage must be short, and the
//! cluster must recover by itself.

mod clock;
mod combined;
mod disk;
mod ensemble;
mod fault;
mod guest;
mod limits;
mod link;
mod misconfiguration;
mod network;
mod operator;
mod outcome;
mod power;
mod process;
mod rejoin;
mod report;
mod scene;
mod separation;
mod slot;
mod software;
mod watchdog;

use std::time::{Duration, Instant};

use self::limits::MORE_ROWS;
pub(crate) use self::{
    ensemble::EnsembleLeader, limits::SOON, network::ENSEMBLE, power::power_cycle_databases, scene::Scene,
    software::lose_power,
};
pub use self::{
    ensemble::await_zookeeper,
    fault::Fault,
    limits::{CONVERGED, MACHINE_TIMING},
    outcome::Outcome,
    report::{Entry, Report},
    scene::lead,
    separation::{await_separation, leave_zookeeper_alone},
    slot::declare_slot,
    software::{PGHA, Software},
};
use crate::{
    Error, Result, Target,
    cluster::{Cluster, DATABASES},
    wait::until,
    workload::{
        Settings, Workload,
        append::Appends,
        guarantees::Guarantees,
        probe::{self, Act, Probe},
    },
};
/// Clients that append to lists, beside those that write rows.
const APPENDERS: u32 = 2;
/// Appends that show that this goes on, too.
const A_FEW: usize = 10;

/// The faults by group, in the order in which they run.
pub const GROUPS: [(&str, &[Fault]); 14] = [
    ("power", power::FAULTS),
    ("network", network::FAULTS),
    ("link", link::FAULTS),
    ("process", process::FAULTS),
    ("operator", operator::FAULTS),
    ("ensemble", ensemble::FAULTS),
    ("separation", separation::FAULTS),
    ("combined", combined::FAULTS),
    ("disk", disk::FAULTS),
    ("rejoin", rejoin::FAULTS),
    ("field", misconfiguration::FAULTS),
    ("guest", guest::FAULTS),
    ("watchdog", watchdog::FAULTS),
    ("clock", clock::FAULTS),
];

/// Every fault.
pub fn all() -> impl Iterator<Item = &'static Fault> {
    GROUPS.into_iter().flat_map(|(_, faults)| faults)
}

impl Fault {
    /// Runs one trial on a healthy cluster. A violated requirement is an error.
    pub fn run(&self, cluster: &Cluster<'_>) -> Result<Outcome> {
        self.run_with(cluster, Duration::ZERO)
    }

    /// Like [`Self::run`] on an overloaded machine, where the outage may be longer by `allowance`.
    pub fn run_with(&self, cluster: &Cluster<'_>, allowance: Duration) -> Result<Outcome> {
        if self.machine {
            watchdog::prepare(cluster)?;
        }
        cluster.await_complete(CONVERGED)?;
        leave_zookeeper_alone(cluster)?;
        await_zookeeper(cluster, Duration::ZERO)?;
        let hosts = DATABASES.iter().map(|name| cluster.host(name)).collect::<Result<Vec<_>>>()?;
        let settings = if self.machine { Settings::emulated } else { Settings::new };
        let slot = slot::prepare(cluster)?;
        let guarantees = Guarantees::start(&settings(cluster.balancer.clone()), &hosts, slot)?;
        if slot.is_some() {
            slot::await_copies(cluster, &guarantees)?;
        }
        let before = cluster.await_complete(CONVERGED)?;
        let probe = Probe::start(&cluster.balancer, &hosts)?;
        let workload = Workload::start(settings(cluster.balancer.clone()))?;
        let appends = Appends::start(Settings { writers: APPENDERS, ..settings(cluster.balancer.clone()) })?;
        workload.await_more(MORE_ROWS, SOON)?;
        appends.await_more(A_FEW, SOON)?;
        guarantees.await_answers(SOON)?;
        let former = before.primary.clone();
        let summary = (self.inject)(&Scene { cluster, workload: &workload, probe: Some(&probe), before })?;
        workload.await_more(MORE_ROWS, SOON)?;
        appends.await_more(A_FEW, SOON)?;
        guarantees.await_answers(SOON)?;
        if slot.is_some() && slot::is_on_primary(cluster)? {
            guarantees.await_consumer(SOON)?;
        }
        let complete = |limit| {
            let started = Instant::now();
            let complete = cluster.await_complete(limit)?;
            let is_needless = self.impact.keeps_the_primary() && complete.primary != former;
            Error::unless(!is_needless, || format!("unnecessary failover from {former} to {}", complete.primary))?;
            Ok::<_, Error>(started.elapsed().as_secs_f64())
        };
        let finish = || Ok::<_, Error>((workload.finish()?, appends.finish()?, guarantees.finish()?));
        let (complete_after, (workload, appends, guarantees)) = if self.machine {
            // An emulated host cannot catch up with clients that go on.
            let reports = finish()?;
            (complete(watchdog::BACK)?, reports)
        } else {
            (complete(CONVERGED)?, finish()?)
        };
        let outcome = Outcome { summary, complete_after, workload, appends, guarantees, probe: probe.finish()? };
        self.judge(&outcome, allowance)?;
        same_everywhere(cluster)?;
        Ok(outcome)
    }

    fn judge(&self, outcome: &Outcome, allowance: Duration) -> Result<()> {
        let Outcome { workload, appends, guarantees, probe, .. } = outcome;
        let is_current = guarantees.is_current() || !self.impact.excludes_stale_answers();
        Error::unless(guarantees.is_durable() && is_current, || format!("a guarantee was broken: {guarantees}"))?;
        Error::unless(workload.holds(), || {
            format!("acknowledged rows are missing, or rejected rows exist:\n{workload}")
        })?;
        Error::unless(appends.holds(), || format!("the append history has anomalies:\n{appends}"))?;
        Error::unless(workload.longest_gap < self.impact.max_outage() + allowance.as_secs_f64(), || {
            format!("the write outage was too long:\n{workload}")
        })?;
        let allowed = |kind| if kind == Act::Takes { self.impact.max_overlap() } else { 0.0 };
        // On one timeline they need not even write at the same time.
        let is_bad = |it: &&probe::Overlap| it.seconds > allowed(it.kind) || it.old.1 == it.new.1;
        let bad: Vec<_> = probe.overlaps.iter().filter(is_bad).map(ToString::to_string).collect();
        Error::unless(bad.is_empty(), || format!("split brain: {}", bad.join("; ")))
    }
}

/// Restores power, network and services after a failed trial, and waits for a healthy cluster.
pub fn repair(cluster: &Cluster<'_>) -> Result<()> {
    repair_with(cluster, &PGHA, CONVERGED)
}

/// Like [`repair`] for any software, with a timeout that suits it.
pub(crate) fn repair_with(cluster: &Cluster<'_>, software: &Software, limit: Duration) -> Result<()> {
    for name in DATABASES {
        let host = cluster.host(name)?;
        if !host.is_on()? {
            host.power_on()?;
            continue;
        }
        host.heal()?;
        host.thaw(&Target::Everything)?;
        host.run(&format!("systemctl start {}", software.units.join(" ")))?;
    }
    cluster.await_complete(limit)?;
    Ok(())
}

/// Waits until every member has the same rows.
fn same_everywhere(cluster: &Cluster<'_>) -> Result<()> {
    let count = "select count(*), max(written) from pgha_workload";
    let expected = cluster.write(count)?;
    for name in DATABASES {
        until(&format!("all rows on {name}"), SOON, || {
            Ok(match cluster.ask(name, count) {
                Ok(rows) if rows == expected => Ok(()),
                Ok(rows) => Err(format!("{rows:?} instead of {expected:?}")),
                Err(error) => Err(error.to_string()),
            })
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_unique_and_fit_for_command_lines() {
        let slugs: BTreeSet<_> = all().map(|fault| fault.slug).collect();
        let names: BTreeSet<_> = all().map(|fault| fault.name).collect();
        assert_eq!((slugs.len(), names.len()), (all().count(), all().count()));
        assert!(slugs.iter().all(|slug| slug.chars().all(|c| c.is_ascii_lowercase() || c == '-')), "{slugs:?}");
    }
}
