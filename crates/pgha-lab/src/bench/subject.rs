//! The faults of the benchmark, and how one trial is measured.

use std::{
    thread,
    time::{Duration, Instant, SystemTime},
};

use super::{
    application::{Application, Clients},
    figures::Figures,
    limits::{COMPLETE, QUIET},
};
use crate::{
    Direction, Host, Result, Target,
    cluster::{Cluster, Complete, DATABASES},
    faults::{
        self,
        EnsembleLeader::{self, Anywhere, BesidePrimary, BesideStandby},
        Scene, Software, await_separation, leave_zookeeper_alone, lose_power, power_cycle_databases,
    },
    quickstart::move_virtual_ip,
    wait::until,
    workload::{Workload, crowd},
};

/// The subject whose trials follow each other without a pause.
const SERIES: &str = "power-loss-series";
/// The subject that times the rejoin of a former primary.
const REJOIN: &str = "power-on";
/// The subjects that differ only in their number of connections.
pub(super) const CROWDS: [&str; 2] = ["switchover-200", "switchover-2000"];

/// One fault of the benchmark.
#[derive(Debug)]
pub struct Subject {
    /// Its name on command lines.
    pub slug: &'static str,
    /// Its name in reports.
    pub name: &'static str,
    /// Where ZooKeeper's leader must be: losing it with the host adds an election to the outage.
    ensemble_leader: EnsembleLeader,
    /// The host that the fault hits. It holds the virtual IP, which is the worst case for clients.
    victim: fn(&Complete) -> &String,
    /// Injects the fault. Returns the measured seconds if they are not the write outage.
    inject: fn(&Trial<'_>) -> Result<Option<f64>>,
    /// The switchovers before each trial. Each leaves a timeline in `pg_wal`, as a failover does.
    switchovers: u32,
    /// The direct connections besides the measured clients.
    pub connections: u32,
}

/// A healthy cluster under load.
struct Trial<'a> {
    scene: Scene<'a>,
    software: &'a Software,
    victim: Host,
    clients: &'a Clients,
}

impl Trial<'_> {
    /// Waits until all clients write without the victim.
    fn await_recovery(&self) -> Result<()> {
        if self.victim.name() == self.scene.before.primary {
            self.scene.successor()?;
        } else {
            // A power cut takes a moment, in which clients still write.
            thread::sleep(Duration::from_secs(2));
        }
        self.clients.await_writes()
    }
}

impl Subject {
    /// Whether earlier trials would change its result. Patroni's `pg_rewind` copies all of `pg_wal`, which grows with each
    /// failover.
    pub fn needs_new_cluster(&self) -> bool {
        self.slug == REJOIN
    }
}

const fn of_primary(
    slug: &'static str,
    name: &'static str,
    ensemble_leader: EnsembleLeader,
    inject: fn(&Trial<'_>) -> Result<Option<f64>>,
) -> Subject {
    Subject { slug, name, ensemble_leader, victim: |roles| &roles.primary, inject, switchovers: 0, connections: 0 }
}

/// All faults of the benchmark.
pub const SUBJECTS: [Subject; 20] = [
    of_primary("switchover", "planned switchover", Anywhere, switchover),
    of_primary("postmaster-killed", "postmaster killed", Anywhere, postmaster_killed),
    of_primary("postgres-frozen", "PostgreSQL frozen", Anywhere, postgres_frozen),
    of_primary("agent-killed", "agent killed", Anywhere, agent_killed),
    of_primary("agent-frozen", "agent frozen", Anywhere, agent_frozen),
    of_primary("agent-kept-frozen", "agent frozen, and every replacement too", Anywhere, agent_kept_frozen),
    of_primary("power-loss", "power loss of the primary's host", BesideStandby, power_loss),
    Subject {
        victim: |roles| &roles.sync,
        ..of_primary("sync-power-loss", "power loss of the synchronous standby's host", Anywhere, power_loss)
    },
    Subject {
        victim: |roles| &roles.other,
        ..of_primary("async-power-loss", "power loss of the third host", Anywhere, power_loss)
    },
    of_primary(
        SERIES,
        "power losses in a row, with ZooKeeper's leader left where it is",
        Anywhere,
        power_loss_in_series,
    ),
    of_primary(
        "zookeeper-leader-lost-with-primary",
        "power loss with ZooKeeper's leader on the same host",
        BesidePrimary,
        power_loss,
    ),
    of_primary("host-frozen", "host frozen", BesideStandby, host_frozen),
    of_primary("network-cut", "network partition of the primary", BesideStandby, partition),
    Subject {
        victim: |roles| &roles.sync,
        ..of_primary("sync-network-cut", "network partition of the synchronous standby", Anywhere, partition)
    },
    Subject {
        victim: |roles| &roles.other,
        ..of_primary("async-network-cut", "network partition of the third host", Anywhere, partition)
    },
    of_primary("blackout", "all database hosts lose power and reboot", Anywhere, blackout),
    of_primary(REJOIN, "time from power-on until a former primary streams", Anywhere, power_on),
    Subject {
        switchovers: 20,
        ..of_primary(
            "power-on-after-20",
            "time from power-on until a former primary streams, after 20 switchovers",
            Anywhere,
            power_on,
        )
    },
    Subject { connections: 200, ..of_primary(CROWDS[0], "switchover with 200 connections", Anywhere, switchover) },
    Subject { connections: 2000, ..of_primary(CROWDS[1], "switchover with 2,000 connections", Anywhere, switchover) },
];

/// Runs one trial on a healthy cluster.
pub fn measure(
    subject: &Subject,
    cluster: &Cluster<'_>,
    software: &Software,
    application: &Application,
) -> Result<Figures> {
    let is_series = subject.slug == SERIES;
    for _ in 0..subject.switchovers {
        let Complete { primary, sync, other } = cluster.await_complete(COMPLETE)?;
        software.switch_over(&cluster.host(&other)?, &primary, &sync)?;
        cluster.await_successor(&primary, COMPLETE)?;
    }
    let has_settled = if subject.ensemble_leader == BesidePrimary {
        leave_zookeeper_alone(cluster)?;
        false
    } else {
        await_separation(cluster)?
    };
    subject.ensemble_leader.arrange(cluster, software, COMPLETE)?;
    let (before, settled) = (cluster.await_complete(COMPLETE)?, Instant::now());
    let victim = cluster.host((subject.victim)(&before))?;
    move_virtual_ip(cluster, software, &victim)?;
    let connections = subject.connections;
    let others = (connections > 0).then(|| crowd::start(cluster, &application.login, connections)).transpose()?;
    let await_others = || others.as_ref().map_or(Ok(()), |_| crowd::await_connected(cluster, connections));
    await_others()?;
    if !(is_series && has_settled) {
        thread::sleep(QUIET.saturating_sub(settled.elapsed()));
    }
    let survivor = cluster.host(if victim.name() == before.other { &before.sync } else { &before.other })?;
    let (clients, primary) = (Clients::start(application, &survivor)?, before.primary.clone());
    let scene = Scene { cluster, workload: &clients.open, probe: None, before };
    let measured = (subject.inject)(&Trial { scene, software, victim, clients: &clients })?;
    clients.await_writes()?;
    let after = cluster.await_complete(COMPLETE)?;
    if is_series {
        // A write gap during the move of ZooKeeper's leader counts, too.
        await_separation(cluster)?;
    }
    // So does one while the other clients log in again.
    await_others()?;
    let outcome = clients.finish()?;
    let others = others.map(Workload::finish).transpose()?;
    let reports = || outcome.reports.iter().chain(&others);
    let seconds = measured.unwrap_or(outcome.gap);
    Ok(Figures {
        seconds,
        trials: vec![seconds],
        surviving: measured.is_none().then_some(outcome.surviving_gap).into_iter().collect(),
        acknowledged: reports().map(|report| report.acknowledged).sum(),
        lost: reports().map(|report| report.lost).sum(),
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

fn switchover(Trial { scene, software, .. }: &Trial<'_>) -> Result<Option<f64>> {
    let Complete { primary, sync, other } = &scene.before;
    software.switch_over(&scene.host(other)?, primary, sync)?;
    scene.successor()?;
    thread::sleep(software.aftermath);
    Ok(None)
}

fn postmaster_killed(Trial { software, victim, .. }: &Trial<'_>) -> Result<Option<f64>> {
    software.kill_postmaster(victim)?;
    thread::sleep(software.aftermath);
    Ok(None)
}

fn postgres_frozen(trial: &Trial<'_>) -> Result<Option<f64>> {
    let postgres = Target::process("postgres");
    trial.victim.freeze(&postgres)?;
    trial.await_recovery()?;
    // Nothing may be left of it.
    let _killed = trial.victim.thaw(&postgres);
    Ok(None)
}

fn agent_killed(Trial { software, victim, .. }: &Trial<'_>) -> Result<Option<f64>> {
    software.kill_agent(victim)?;
    thread::sleep(software.aftermath);
    Ok(None)
}

fn agent_frozen(Trial { software, victim, .. }: &Trial<'_>) -> Result<Option<f64>> {
    let agent = (software.agent)();
    victim.freeze(&agent)?;
    thread::sleep(software.aftermath);
    victim.thaw(&agent)?;
    Ok(None)
}

fn agent_kept_frozen(trial: &Trial<'_>) -> Result<Option<f64>> {
    trial.software.keep_agent_frozen(&trial.victim, || trial.await_recovery())?;
    Ok(None)
}

fn host_frozen(trial: &Trial<'_>) -> Result<Option<f64>> {
    trial.victim.freeze(&Target::Everything)?;
    trial.await_recovery()?;
    trial.victim.thaw(&Target::Everything)?;
    Ok(None)
}

/// Clients still reach the host, so its balancer must get out of their way.
fn partition(trial: &Trial<'_>) -> Result<Option<f64>> {
    let others: Vec<_> = DATABASES.into_iter().filter(|name| *name != trial.victim.name()).collect();
    trial.victim.cut_partly(Direction::Both, &others)?;
    trial.await_recovery()?;
    trial.victim.heal()?;
    Ok(None)
}

fn power_loss(trial: &Trial<'_>) -> Result<Option<f64>> {
    lose_power(&trial.victim, || trial.await_recovery())?;
    trial.victim.power_on()?;
    Ok(None)
}

/// The outage depends on the time since the last lease renewal, which must not follow from the steps before the trial.
fn power_loss_in_series(trial: &Trial<'_>) -> Result<Option<f64>> {
    let micros = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_micros();
    thread::sleep(Duration::from_millis((micros % 1000).into()));
    power_loss(trial)
}

fn blackout(trial: &Trial<'_>) -> Result<Option<f64>> {
    power_cycle_databases(&trial.scene)?;
    Ok(None)
}

/// From power-on until the former primary streams, including the host's boot.
fn power_on(trial: &Trial<'_>) -> Result<Option<f64>> {
    let Trial { scene, victim: host, .. } = trial;
    lose_power(host, || trial.await_recovery())?;
    // It waits in the server, because a login for each check would take CPU time from the rejoin. A base backup streams, too.
    let streams = format!(
        "do $$ begin while not exists (select from pg_stat_replication where client_addr = '{}' and state = 'streaming' and \
         application_name not in ('pg_basebackup', '_pgha_copy_')) \
         loop perform pg_sleep(0.02), pg_stat_clear_snapshot(); end loop; end $$",
        host.address()
    );
    let begun = Instant::now();
    host.power_on_only()?;
    let seen = until(&format!("streaming to {}", host.name()), COMPLETE, || {
        Ok(scene.cluster.write(&streams).map(|_| Instant::now()).map_err(|error| error.to_string()))
    })?;
    host.await_ready()?;
    Ok(Some(seen.saturating_duration_since(begun).as_secs_f64()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_unique_and_fit_for_command_lines() {
        let slugs: BTreeSet<_> = SUBJECTS.iter().map(|subject| subject.slug).collect();
        assert_eq!(slugs.len(), SUBJECTS.len());
        assert!(slugs.iter().all(|slug| slug.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-'))), "{slugs:?}");
    }
}
