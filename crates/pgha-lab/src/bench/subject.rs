//! The faults of the benchmark, and how one trial is measured.

use std::{thread, time::Instant};

use super::{
    figures::Figures,
    limits::{COMPLETE, QUIET, WRITES},
};
use crate::{
    Result, Target,
    cluster::{Cluster, Complete},
    faults::{
        self,
        EnsembleLeader::{self, Anywhere, BesidePrimary, BesideStandby},
        Scene, Software, lose_power, power_cycle_databases,
    },
    wait::until,
    workload::{Settings, Workload},
};

/// Rows that show that writing goes on.
const MORE_ROWS: usize = 100;

/// What is done, and what is measured of it.
#[derive(Debug)]
pub struct Subject {
    /// Its name on command lines.
    pub slug: &'static str,
    /// Its name for readers.
    pub name: &'static str,
    /// A host that is lost with the ensemble's leader costs an election, too.
    ensemble_leader: EnsembleLeader,
    /// Does it; in seconds what is measured, where that is not the clients' longest gap.
    play: fn(&Scene<'_>, &Software) -> Result<Option<f64>>,
}

/// All of them.
pub const SUBJECTS: [Subject; 12] = [
    Subject { slug: "switchover", name: "planned switchover", ensemble_leader: Anywhere, play: switchover },
    Subject {
        slug: "postmaster-killed",
        name: "postmaster of the primary killed",
        ensemble_leader: Anywhere,
        play: postmaster_killed,
    },
    Subject {
        slug: "postgres-frozen",
        name: "Postgres of the primary frozen",
        ensemble_leader: Anywhere,
        play: postgres_frozen,
    },
    Subject {
        slug: "agent-killed",
        name: "agent of the primary killed",
        ensemble_leader: Anywhere,
        play: agent_killed,
    },
    Subject {
        slug: "agent-frozen",
        name: "agent of the primary frozen",
        ensemble_leader: Anywhere,
        play: agent_frozen,
    },
    Subject {
        slug: "agent-kept-frozen",
        name: "agent of the primary frozen, and each that replaces it",
        ensemble_leader: Anywhere,
        play: agent_kept_frozen,
    },
    Subject {
        slug: "power-loss",
        name: "power loss of the primary's host",
        ensemble_leader: BesideStandby,
        play: power_loss,
    },
    Subject {
        slug: "zookeeper-leader-lost-with-primary",
        name: "power loss of the primary beside ZooKeeper's leader",
        ensemble_leader: BesidePrimary,
        play: power_loss,
    },
    Subject { slug: "host-frozen", name: "primary's host frozen", ensemble_leader: BesideStandby, play: host_frozen },
    Subject {
        slug: "network-cut",
        name: "network cut of the primary's host",
        ensemble_leader: BesideStandby,
        play: network_cut,
    },
    Subject {
        slug: "blackout",
        name: "power loss of all database hosts at once, which come back",
        ensemble_leader: Anywhere,
        play: blackout,
    },
    Subject {
        slug: "power-on",
        name: "old primary streaming after power-on",
        ensemble_leader: Anywhere,
        play: power_on,
    },
];

/// Measures one subject on a complete cluster.
pub fn measure(subject: &Subject, cluster: &Cluster<'_>, software: &Software) -> Result<Figures> {
    subject.ensemble_leader.arrange(cluster, software, COMPLETE)?;
    thread::sleep(QUIET);
    let before = cluster.await_complete(COMPLETE)?;
    let workload = Workload::start(Settings::new(cluster.balancer.clone()))?;
    workload.await_more(MORE_ROWS, WRITES)?;
    let primary = before.primary.clone();
    let measured = (subject.play)(&Scene { cluster, workload: &workload, before }, software)?;
    workload.await_more(MORE_ROWS, WRITES)?;
    let after = cluster.await_complete(COMPLETE)?;
    let report = workload.finish()?;
    let seconds = measured.unwrap_or(report.longest_gap);
    Ok(Figures {
        seconds,
        plays: vec![seconds],
        acknowledged: report.acknowledged,
        lost: report.lost,
        told: format!("{} {}", after.primary, if after.primary == primary { "went on" } else { "took over" }),
    })
}

/// Undoes what a measurement left that came to nothing.
pub fn mend(cluster: &Cluster<'_>, software: &Software) -> Result<()> {
    faults::mend_of(cluster, software, COMPLETE)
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

fn blackout(scene: &Scene<'_>, _software: &Software) -> Result<Option<f64>> {
    power_cycle_databases(scene)?;
    Ok(None)
}

/// From the switch to a standby that streams: the host's boot is part of it.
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
    let seen = until(&format!("{} as a standby that streams", host.name()), COMPLETE, || {
        Ok(match scene.cluster.write(&streams) {
            Ok(rows) if rows == [[Some("1".to_owned())]] => Ok(Instant::now()),
            Ok(rows) => Err(format!("{rows:?}")),
            Err(error) => Err(error.to_string()),
        })
    })?;
    host.await_ready()?;
    Ok(Some(seen.saturating_duration_since(begun).as_secs_f64()))
}

/// Somebody else leads, and clients write there.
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
