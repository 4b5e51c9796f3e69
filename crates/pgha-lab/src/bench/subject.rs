//! The faults of the benchmark, and how one trial is measured.

use std::{
    thread,
    time::{Duration, Instant, SystemTime},
};

use super::{
    figures::Figures,
    limits::{COMPLETE, QUIET, WRITES},
};
use crate::{
    Host, Result, Target,
    cluster::{Cluster, Complete},
    faults::{
        self,
        EnsembleLeader::{self, Anywhere, BesidePrimary, BesideStandby},
        Scene, Software, await_separation, leave_zookeeper_alone, lose_power, power_cycle_databases,
    },
    wait::until,
    workload::{Settings, Workload},
};

/// Rows that show that writing goes on.
const MORE_ROWS: usize = 100;

/// The subject whose trials follow each other without a pause.
const SERIES: &str = "power-loss-series";
/// The subject that times the rejoin of a former primary.
const REJOIN: &str = "power-on";

/// One fault of the benchmark.
#[derive(Debug)]
pub struct Subject {
    /// Its name on command lines.
    pub slug: &'static str,
    /// Its name in reports.
    pub name: &'static str,
    /// Where ZooKeeper's leader must be: losing it with the host adds an election to the outage.
    ensemble_leader: EnsembleLeader,
    /// Injects the fault. Returns the measured seconds if they are not the write outage.
    inject: fn(&Scene<'_>, &Software) -> Result<Option<f64>>,
}

impl Subject {
    /// Whether earlier trials would change its result. `pg_rewind` copies all of `pg_wal`, which grows with each failover,
    /// and the compared clusters get different numbers of trials.
    pub fn needs_new_cluster(&self) -> bool {
        self.slug == REJOIN
    }
}

/// All faults of the benchmark.
pub const SUBJECTS: [Subject; 13] = [
    Subject { slug: "switchover", name: "planned switchover", ensemble_leader: Anywhere, inject: switchover },
    Subject {
        slug: "postmaster-killed",
        name: "postmaster killed",
        ensemble_leader: Anywhere,
        inject: postmaster_killed,
    },
    Subject { slug: "postgres-frozen", name: "PostgreSQL frozen", ensemble_leader: Anywhere, inject: postgres_frozen },
    Subject { slug: "agent-killed", name: "agent killed", ensemble_leader: Anywhere, inject: agent_killed },
    Subject { slug: "agent-frozen", name: "agent frozen", ensemble_leader: Anywhere, inject: agent_frozen },
    Subject {
        slug: "agent-kept-frozen",
        name: "agent frozen, and every replacement too",
        ensemble_leader: Anywhere,
        inject: agent_kept_frozen,
    },
    Subject {
        slug: "power-loss",
        name: "power loss of the primary's host",
        ensemble_leader: BesideStandby,
        inject: power_loss,
    },
    Subject {
        slug: SERIES,
        name: "power losses in a row, with ZooKeeper's leader left where it is",
        ensemble_leader: Anywhere,
        inject: power_loss_in_series,
    },
    Subject {
        slug: "zookeeper-leader-lost-with-primary",
        name: "power loss with ZooKeeper's leader on the same host",
        ensemble_leader: BesidePrimary,
        inject: power_loss,
    },
    Subject { slug: "host-frozen", name: "host frozen", ensemble_leader: BesideStandby, inject: host_frozen },
    Subject {
        slug: "network-cut",
        name: "network partition of the primary",
        ensemble_leader: BesideStandby,
        inject: network_cut,
    },
    Subject {
        slug: "blackout",
        name: "all database hosts lose power and reboot",
        ensemble_leader: Anywhere,
        inject: blackout,
    },
    Subject {
        slug: REJOIN,
        name: "time from power-on until a former primary streams",
        ensemble_leader: Anywhere,
        inject: power_on,
    },
];

/// Runs one trial on a healthy cluster.
pub fn measure(subject: &Subject, cluster: &Cluster<'_>, software: &Software) -> Result<Figures> {
    let is_series = subject.slug == SERIES;
    let has_settled = if subject.ensemble_leader == BesidePrimary {
        leave_zookeeper_alone(cluster)?;
        false
    } else {
        await_separation(cluster)?
    };
    subject.ensemble_leader.arrange(cluster, software, COMPLETE)?;
    if !(is_series && has_settled) {
        thread::sleep(QUIET);
    }
    let before = cluster.await_complete(COMPLETE)?;
    // Clients that never pause would slow down the boot of each lost host.
    let clients = if is_series { Settings::paced } else { Settings::new };
    let workload = Workload::start(clients(cluster.balancer.clone()))?;
    workload.await_more(MORE_ROWS, WRITES)?;
    let primary = before.primary.clone();
    let measured = (subject.inject)(&Scene { cluster, workload: &workload, probe: None, before }, software)?;
    workload.await_more(MORE_ROWS, WRITES)?;
    let after = cluster.await_complete(COMPLETE)?;
    if is_series {
        // A write gap during the move of ZooKeeper's leader counts, too.
        await_separation(cluster)?;
    }
    let report = workload.finish()?;
    let seconds = measured.unwrap_or(report.longest_gap);
    Ok(Figures {
        seconds,
        trials: vec![seconds],
        acknowledged: report.acknowledged,
        lost: report.lost,
        summary: if after.primary == primary {
            format!("{primary} remained primary")
        } else {
            format!("{} took over{}", after.primary, takeover_steps(&cluster.host(&after.primary)?)?)
        },
    })
}

/// What the new primary's agent has logged about the steps of its takeover, in parentheses. Empty for Patroni.
fn takeover_steps(host: &Host) -> Result<String> {
    let journal = host.exec("journalctl --unit=pgha-agent --boot --output=cat --lines=500")?.stdout;
    let steps = journal.lines().rev().find_map(|line| line.split_once("last renewal: "));
    Ok(steps.map(|(_, steps)| format!(" (since the last renewal: {steps})")).unwrap_or_default())
}

/// Restores the cluster after a failed trial.
pub fn repair(cluster: &Cluster<'_>, software: &Software) -> Result<()> {
    faults::repair_with(cluster, software, COMPLETE)
}

fn switchover(scene: &Scene<'_>, software: &Software) -> Result<Option<f64>> {
    let Complete { primary, sync, other } = &scene.before;
    software.switch_over(&scene.host(other)?, primary, sync)?;
    scene.successor()?;
    thread::sleep(software.aftermath);
    Ok(None)
}

fn postmaster_killed(scene: &Scene<'_>, software: &Software) -> Result<Option<f64>> {
    software.kill_postmaster(&scene.primary()?)?;
    thread::sleep(software.aftermath);
    Ok(None)
}

fn postgres_frozen(scene: &Scene<'_>, _software: &Software) -> Result<Option<f64>> {
    let (host, postgres) = (scene.primary()?, Target::process("postgres"));
    host.freeze(&postgres)?;
    succeeded(scene)?;
    // Nothing may be left of it.
    let _killed = host.thaw(&postgres);
    Ok(None)
}

fn agent_killed(scene: &Scene<'_>, software: &Software) -> Result<Option<f64>> {
    software.kill_agent(&scene.primary()?)?;
    thread::sleep(software.aftermath);
    Ok(None)
}

fn agent_frozen(scene: &Scene<'_>, software: &Software) -> Result<Option<f64>> {
    let (host, agent) = (scene.primary()?, (software.agent)());
    host.freeze(&agent)?;
    thread::sleep(software.aftermath);
    host.thaw(&agent)?;
    Ok(None)
}

fn agent_kept_frozen(scene: &Scene<'_>, software: &Software) -> Result<Option<f64>> {
    software.keep_agent_frozen(&scene.primary()?, || succeeded(scene))?;
    Ok(None)
}

fn host_frozen(scene: &Scene<'_>, _software: &Software) -> Result<Option<f64>> {
    let host = scene.primary()?;
    host.freeze(&Target::Everything)?;
    succeeded(scene)?;
    host.thaw(&Target::Everything)?;
    Ok(None)
}

fn network_cut(scene: &Scene<'_>, _software: &Software) -> Result<Option<f64>> {
    let host = scene.primary()?;
    host.cut()?;
    succeeded(scene)?;
    host.heal()?;
    Ok(None)
}

fn power_loss(scene: &Scene<'_>, _software: &Software) -> Result<Option<f64>> {
    let host = scene.primary()?;
    lose_power(&host, || succeeded(scene))?;
    host.power_on()?;
    Ok(None)
}

/// The outage depends on the time since the last lease renewal, which must not follow from the steps before the trial.
fn power_loss_in_series(scene: &Scene<'_>, software: &Software) -> Result<Option<f64>> {
    let micros = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_micros();
    thread::sleep(Duration::from_millis((micros % 1000).into()));
    power_loss(scene, software)
}

fn blackout(scene: &Scene<'_>, _software: &Software) -> Result<Option<f64>> {
    power_cycle_databases(scene)?;
    Ok(None)
}

/// From power-on until the former primary streams, including the host's boot.
fn power_on(scene: &Scene<'_>, _software: &Software) -> Result<Option<f64>> {
    let host = scene.primary()?;
    lose_power(&host, || succeeded(scene))?;
    // A base backup streams, too.
    let streams = format!(
        "select count(*) from pg_stat_replication where client_addr = '{}' and state = 'streaming' and application_name \
         <> 'pg_basebackup'",
        host.address()
    );
    let begun = Instant::now();
    host.power_on_only()?;
    let seen = until(&format!("streaming to {}", host.name()), COMPLETE, || {
        Ok(match scene.cluster.write(&streams) {
            Ok(rows) if rows == [[Some("1".to_owned())]] => Ok(Instant::now()),
            Ok(rows) => Err(format!("{rows:?}")),
            Err(error) => Err(error.to_string()),
        })
    })?;
    host.await_ready()?;
    Ok(Some(seen.saturating_duration_since(begun).as_secs_f64()))
}

/// Waits until clients write to a new primary.
fn succeeded(scene: &Scene<'_>) -> Result<()> {
    scene.successor()?;
    scene.workload.await_more(MORE_ROWS, WRITES)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_unique_and_fit_for_command_lines() {
        let slugs: BTreeSet<_> = SUBJECTS.iter().map(|subject| subject.slug).collect();
        assert_eq!(slugs.len(), SUBJECTS.len());
        assert!(slugs.iter().all(|slug| slug.chars().all(|c| c.is_ascii_lowercase() || c == '-')), "{slugs:?}");
    }
}
