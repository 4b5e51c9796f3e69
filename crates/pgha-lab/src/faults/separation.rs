//! Switches on and off that the primary moves ZooKeeper's leader off its host, and tests that move.

use std::{
    thread,
    time::{Duration, Instant},
};

use super::{
    ensemble::{self, await_zookeeper, leads},
    fault::{Fault, Impact},
    limits::{CONVERGED, SOON},
    scene::Scene,
};
use crate::{
    Error, Result,
    cluster::{Cluster, DATABASES},
    wait::until,
};

const UNIT: &str = "pgha-zookeeper-step-down.service";
/// An agent that has decided to start the unit does so within half a heartbeat.
const DECIDED: Duration = Duration::from_millis(700);
/// Longer than the agent waits for a stable cluster and between two attempts.
const MOVED: Duration = Duration::from_secs(90);

pub(super) const FAULTS: &[Fault] = &[Fault {
    slug: "zookeeper-leader-moved",
    name: "ZooKeeper's leader elected on the primary's host",
    required: "The primary moves it to another host. No failover; writes continue.",
    essential: true,
    machine: false,
    impact: Impact::Negligible,
    inject: moved,
}];

/// Keeps the agents from restarting ZooKeeper servers, for tests that stop hosts or servers themselves: together they would lose the
/// quorum. Returns when no such restart is in progress.
pub fn leave_zookeeper_alone(cluster: &Cluster<'_>) -> Result<()> {
    if !is_installed(cluster)? || !set(cluster, false)? {
        return Ok(());
    }
    thread::sleep(DECIDED);
    await_no_restart(cluster)
}

/// Lets the primary move ZooKeeper's leader, and waits until it has or should have. Returns whether this software does that.
pub fn await_separation(cluster: &Cluster<'_>) -> Result<bool> {
    if !is_installed(cluster)? {
        return Ok(false);
    }
    set(cluster, true)?;
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    let begun = Instant::now();
    while leads(&primary)? && begun.elapsed() < MOVED {
        thread::sleep(Duration::from_millis(500));
    }
    await_no_restart(cluster)?;
    await_zookeeper(cluster, Duration::ZERO)?;
    Ok(true)
}

/// Patroni lacks the unit.
fn is_installed(cluster: &Cluster<'_>) -> Result<bool> {
    Ok(cluster.host(DATABASES[0])?.exec(&format!("test -e /etc/systemd/system/{UNIT}"))?.success())
}

/// Returns whether the setting has changed.
fn set(cluster: &Cluster<'_>, on: bool) -> Result<bool> {
    let host = cluster.host(DATABASES[0])?;
    let value = if on { "null" } else { "false" };
    let is_on = !host.run("pghactl config show")?.contains(r#""separate_zookeeper_leader": false"#);
    if is_on != on {
        until("the change of separate_zookeeper_leader", SOON, || {
            let set = host.exec(&format!("pghactl config set separate_zookeeper_leader={value}"))?;
            Ok(if set.success() { Ok(()) } else { Err(set.stderr) })
        })?;
    }
    Ok(is_on != on)
}

fn await_no_restart(cluster: &Cluster<'_>) -> Result<()> {
    for name in DATABASES {
        let host = cluster.host(name)?;
        until(&format!("the end of {UNIT} on {name}"), SOON, || {
            let state = host.run(&format!("systemctl show --property=ActiveState --value {UNIT}"))?;
            Ok(if state.trim() == "activating" { Err(state) } else { Ok(()) })
        })?;
    }
    Ok(())
}

fn moved(scene: &Scene<'_>) -> Result<String> {
    let primary = scene.primary()?;
    if !leads(&primary)? {
        ensemble::lead(scene, &primary)?;
    }
    scene.workload.lap();
    let begun = Instant::now();
    await_separation(scene.cluster)?;
    let (took, gap, stays) = (begun.elapsed(), scene.workload.lap(), leads(&primary)?);
    leave_zookeeper_alone(scene.cluster)?;
    let journal = primary.journal(UNIT, 10)?;
    Error::unless(!stays, || format!("ZooKeeper's leader is still on {}:\n{journal}", primary.name()))?;
    Ok(format!("moved after {took:.0?}, with a longest write gap of {gap:.2?}"))
}
