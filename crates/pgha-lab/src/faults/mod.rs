//! Faults of hosts, processes, networks and the ensemble, each played on an installed cluster while clients write through
//! the balancer: no acknowledged row may be lost, no two databases may write at once, the clients may not wait for long,
//! and the cluster must become complete again by itself.

mod clock;
mod combined;
mod disk;
mod ensemble;
mod fault;
mod field;
mod limits;
mod link;
mod network;
mod operator;
mod outcome;
mod power;
mod process;
mod rejoin;
mod report;
mod scene;
mod software;
mod watchdog;

use std::time::{Duration, Instant};

use self::limits::{MORE_ROWS, SOON};
pub(crate) use self::{ensemble::EnsembleLeader, power::power_cycle_databases, scene::Scene, software::lose_power};
pub use self::{
    fault::Fault,
    limits::CONVERGED,
    outcome::Outcome,
    report::{Entry, Report},
    software::{PGHA, Software},
};
use crate::{
    Error, Result, Target,
    cluster::{Cluster, DATABASES},
    wait::until,
    workload::{
        Settings, Workload,
        append::Appends,
        probe::{self, Act, Probe},
    },
};
/// Clients that append to lists, beside those that write rows.
const APPENDERS: u32 = 2;
/// Appends that show that this goes on, too.
const A_FEW: usize = 10;

/// Faults by what they have in common; the essential ones first in each group.
pub const GROUPS: [(&str, &[Fault]); 12] = [
    ("power", power::FAULTS),
    ("network", network::FAULTS),
    ("link", link::FAULTS),
    ("process", process::FAULTS),
    ("operator", operator::FAULTS),
    ("ensemble", ensemble::FAULTS),
    ("combined", combined::FAULTS),
    ("disk", disk::FAULTS),
    ("rejoin", rejoin::FAULTS),
    ("field", field::FAULTS),
    ("watchdog", watchdog::FAULTS),
    ("clock", clock::FAULTS),
];

/// Every fault.
pub fn all() -> impl Iterator<Item = &'static Fault> {
    GROUPS.into_iter().flat_map(|(_, faults)| faults)
}

impl Fault {
    /// Plays it on a complete cluster; an error when a promise was broken.
    pub fn play(&self, cluster: &Cluster<'_>) -> Result<Outcome> {
        self.play_with(cluster, Duration::ZERO)
    }

    /// The same where clients may wait longer by `allowance`, because the machine has more to do than it can.
    pub fn play_with(&self, cluster: &Cluster<'_>, allowance: Duration) -> Result<Outcome> {
        if self.machine {
            watchdog::prepare(cluster)?;
        }
        let before = cluster.await_complete(CONVERGED)?;
        ensemble::whole(cluster, Duration::ZERO)?;
        let hosts = DATABASES.iter().map(|name| cluster.host(name)).collect::<Result<Vec<_>>>()?;
        let probe = Probe::start(&cluster.balancer, &hosts)?;
        let workload = Workload::start(Settings::new(cluster.balancer.clone()))?;
        let appends = Appends::start(Settings { writers: APPENDERS, ..Settings::new(cluster.balancer.clone()) })?;
        workload.await_more(MORE_ROWS, SOON)?;
        appends.await_more(A_FEW, SOON)?;
        let former = before.primary.clone();
        let told = (self.play)(&Scene { cluster, workload: &workload, before })?;
        workload.await_more(MORE_ROWS, SOON)?;
        appends.await_more(A_FEW, SOON)?;
        let complete = |limit| {
            let started = Instant::now();
            let complete = cluster.await_complete(limit)?;
            let is_needless = self.patience.keeps_the_primary() && complete.primary != former;
            Error::unless(!is_needless, || format!("{} took over from {former} without need", complete.primary))?;
            Ok::<_, Error>(started.elapsed().as_secs_f64())
        };
        let finish = || Ok::<_, Error>((workload.finish()?, appends.finish()?));
        let (complete_after, (workload, appends)) = if self.machine {
            // An emulated host cannot catch up with clients that go on.
            let reports = finish()?;
            (complete(watchdog::BACK)?, reports)
        } else {
            (complete(CONVERGED)?, finish()?)
        };
        let outcome = Outcome { told, complete_after, workload, appends, probe: probe.finish()? };
        self.judge(&outcome, allowance)?;
        same_everywhere(cluster)?;
        Ok(outcome)
    }

    fn judge(&self, outcome: &Outcome, allowance: Duration) -> Result<()> {
        let Outcome { workload, appends, probe, .. } = outcome;
        Error::unless(workload.holds(), || format!("a promise was broken:\n{workload}"))?;
        Error::unless(appends.holds(), || format!("what clients saw cannot have happened:\n{appends}"))?;
        Error::unless(workload.longest_gap < self.patience.gap() + allowance.as_secs_f64(), || {
            format!("nothing could be written for too long:\n{workload}")
        })?;
        let allowed = |kind| if kind == Act::Takes { self.patience.twofold() } else { 0.0 };
        // On one timeline they need not even write at the same time.
        let is_bad = |it: &&probe::Overlap| it.seconds > allowed(it.kind) || it.old.1 == it.new.1;
        let bad = probe.overlaps.iter().find(is_bad);
        Error::unless(bad.is_none(), || format!("two at once: {}", bad.map(ToString::to_string).unwrap_or_default()))
    }
}

/// Undoes what a failed fault left, as far as an operator at the switch could.
pub fn mend(cluster: &Cluster<'_>) -> Result<()> {
    mend_of(cluster, &PGHA, CONVERGED)
}

/// The same for other software, which may take longer.
pub(crate) fn mend_of(cluster: &Cluster<'_>, software: &Software, limit: Duration) -> Result<()> {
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

/// Every member holds the same rows in the end.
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
