//! Host faults: power loss, freeze and reboot.

use std::time::Duration;

use super::{
    ensemble::apart,
    fault::{Fault, Impact, LEASE},
    limits::{CONVERGED, SOON},
    scene::{Scene, writable},
};
use crate::{Host, Kind, Result, Target, cluster::DATABASES, host::at_once, wait::until};

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        slug: "power-loss",
        name: "power loss",
        required: "Failover.",
        essential: true,
        machine: false,
        impact: Impact::Failover,
        inject: power_loss,
    },
    Fault {
        slug: "standby-power-loss",
        name: "power loss of the synchronous standby",
        required: "No failover; writes resume.",
        essential: true,
        machine: false,
        impact: Impact::Failover,
        inject: standby_lost,
    },
    Fault {
        slug: "host-frozen",
        name: "host frozen",
        required: "Failover; the former primary is fenced when it resumes.",
        essential: true,
        machine: false,
        impact: Impact::FailoverWithOverlap,
        inject: |scene| freeze_until_failover(&apart(scene)?),
    },
    Fault {
        slug: "reboot",
        name: "clean reboot",
        required: "Failover.",
        essential: true,
        machine: false,
        impact: Impact::Failover,
        inject: reboot,
    },
    Fault {
        slug: "power-loss-in-turn",
        name: "power loss, then power loss of the successor",
        required: "Two failovers.",
        essential: false,
        machine: false,
        impact: Impact::Failover,
        inject: in_turn,
    },
    Fault {
        slug: "blackout",
        name: "all database hosts lose power and reboot",
        required: "The cluster restarts without help.",
        essential: false,
        machine: false,
        impact: Impact::Outage(10),
        inject: blackout,
    },
];

fn power_loss(scene: &Scene<'_>) -> Result<String> {
    let scene = &apart(scene)?;
    let host = scene.primary()?;
    let successor = scene.successor_of_lost(&host)?;
    scene.writes()?;
    host.power_on()?;
    Ok(successor)
}

fn standby_lost(scene: &Scene<'_>) -> Result<String> {
    let host = scene.host(&scene.before.sync)?;
    host.power_off()?;
    scene.writes()?;
    let roles = scene.cluster.await_roles(1, SOON)?;
    let told = format!("{} remained primary", roles.primary()?);
    host.power_on()?;
    crate::Error::unless(told.starts_with(&scene.before.primary), || {
        format!("the loss of a standby changed the primary: {roles}")
    })?;
    Ok(told)
}

pub(super) fn freeze_until_failover(scene: &Scene<'_>) -> Result<String> {
    let host = scene.primary()?;
    host.freeze(&Target::Everything)?;
    let successor = scene.successor()?;
    scene.writes()?;
    // A container's clock runs on, so its pause counts against its lease. A virtual machine's does not.
    if let (Kind::Machine, Some(probe)) = (host.kind(), scene.probe) {
        probe.resuming(&host);
    }
    host.thaw(&Target::Everything)?;
    // It wakes up as the primary that it was.
    until("the fencing of the former primary", Duration::from_secs_f64(LEASE), || {
        Ok(match writable(&host) {
            Ok(false) => Ok(()),
            Ok(true) => Err("it accepts writes".to_owned()),
            Err(error) => Err(error.to_string()),
        })
    })?;
    // No time is reported: a frozen server shows only as a timeout. The probe times the last write that it accepted.
    Ok(format!("{successor}, former primary fenced after it resumed"))
}

fn reboot(scene: &Scene<'_>) -> Result<String> {
    let host = scene.primary()?;
    host.shutdown()?;
    let successor = scene.successor()?;
    scene.writes()?;
    host.power_on()?;
    Ok(successor)
}

/// The first one is back before the second one goes, or the ensemble would be without its majority.
fn in_turn(scene: &Scene<'_>) -> Result<String> {
    let first = scene.primary()?;
    let successor = scene.successor_of_lost(&first)?;
    scene.writes()?;
    first.power_on()?;
    let between = scene.cluster.await_complete(CONVERGED)?;
    let second = Scene { before: between, ..*scene };
    let host = second.primary()?;
    let next = second.successor_of_lost(&host)?;
    second.writes()?;
    host.power_on()?;
    Ok(format!("{successor}, then {next}"))
}

fn blackout(scene: &Scene<'_>) -> Result<String> {
    power_cycle_databases(scene)?;
    scene.writes()?;
    scene.settled()
}

/// All database hosts lose their power at once, and boot.
pub(crate) fn power_cycle_databases(scene: &Scene<'_>) -> Result<()> {
    let hosts = DATABASES.into_iter().map(|name| scene.host(name)).collect::<Result<Vec<_>>>()?;
    at_once(&hosts, Host::power_off)?;
    at_once(&hosts, Host::power_on)
}
