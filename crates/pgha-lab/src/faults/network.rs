//! Network partitions of the primary's host.

use std::{
    thread,
    time::{Duration, Instant},
};

use super::{
    ensemble::apart,
    fault::{Fault, Impact, LEASE},
    scene::{Scene, writable},
};
use crate::{Direction, Error, Host, Result, cluster::BALANCER, wait::until};

/// Of `ZooKeeper`: clients, followers, elections.
pub(crate) const ENSEMBLE: [u16; 3] = [2281, 2888, 3888];
/// Of Postgres.
const DATABASE: [u16; 1] = [5432];
/// What a cut lasts where nobody takes over meanwhile: longer than a session with `ZooKeeper`.
const CUT: u64 = 10;

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        slug: "network-cut",
        name: "network partition",
        required: "Failover; the former primary is fenced within its lease.",
        essential: true,
        machine: false,
        impact: Impact::FailoverWithOverlap,
        inject: |scene| cut(&apart(scene)?, Host::cut),
    },
    Fault {
        slug: "cut-from-members",
        name: "partition that spares the balancer",
        required: "Failover; the former primary is fenced within its lease.",
        essential: true,
        machine: false,
        impact: Impact::FailoverWithOverlap,
        inject: |scene| {
            let scene = &apart(scene)?;
            cut(scene, |host| host.cut_partly(Direction::Both, &scene.others()))
        },
    },
    Fault {
        slug: "cut-from-zookeeper",
        name: "cut off from ZooKeeper only, without failsafe mode",
        required: "Failover; the former primary is fenced within its lease.",
        essential: true,
        machine: false,
        impact: Impact::Failover,
        inject: |scene| scene.without_failsafe(|| cut(scene, |host| host.cut_ports(&scene.others(), &ENSEMBLE))),
    },
    Fault {
        slug: "cut-from-zookeeper-failsafe",
        name: "cut off from ZooKeeper only, in failsafe mode",
        required: "PostgreSQL keeps running as primary; writes continue.",
        essential: true,
        machine: false,
        impact: Impact::Negligible,
        inject: |scene| {
            scene.undisturbed(|host| {
                host.cut_ports(&scene.others(), &ENSEMBLE)?;
                scene.keeps_its_primary(Duration::from_secs(2 * CUT))?;
                host.heal()
            })
        },
    },
    Fault {
        slug: "cut-from-standbys",
        name: "cut off from the standbys only",
        required: "The primary acknowledges no commit until the partition ends.",
        essential: false,
        machine: false,
        impact: Impact::Outage(CUT),
        inject: cut_from_standbys,
    },
    Fault {
        slug: "cut-from-balancer",
        name: "cut off from HAProxy only",
        required: "A member that HAProxy reaches takes over.",
        essential: true,
        machine: false,
        impact: Impact::Failover,
        inject: |scene| cut(scene, |host| host.cut_partly(Direction::Both, &[BALANCER])),
    },
    Fault {
        slug: "deaf",
        name: "host cannot receive",
        required: "Failover; the former primary is fenced within its lease.",
        essential: false,
        machine: false,
        impact: Impact::FailoverWithOverlap,
        inject: |scene| cut(scene, |host| host.cut_partly(Direction::Incoming, &[])),
    },
    Fault {
        slug: "dumb",
        name: "host cannot send",
        required: "Failover; the former primary is fenced within its lease.",
        essential: false,
        machine: false,
        impact: Impact::FailoverWithOverlap,
        inject: |scene| cut(scene, |host| host.cut_partly(Direction::Outgoing, &[])),
    },
    Fault {
        slug: "flapping",
        name: "flapping network",
        required: "Writes resume.",
        essential: false,
        machine: false,
        impact: Impact::FailoverWithOverlap,
        inject: flapping,
    },
];

/// A partition that must cause a failover.
fn cut(scene: &Scene<'_>, cut: impl FnOnce(&Host) -> Result<()>) -> Result<String> {
    let host = scene.primary()?;
    cut(&host)?;
    let begun = Instant::now();
    let successor = scene.successor()?;
    // Its standbys are gone, so that it can acknowledge nothing; with its lease all is over.
    let left = Duration::from_secs_f64(LEASE).saturating_sub(begun.elapsed());
    until(&format!("the expiry of {}'s lease", host.name()), left, || {
        Ok(if writable(&host)? { Err("it accepts writes".to_owned()) } else { Ok(()) })
    })?;
    // Bounded by time, because each attempt on a frozen server runs into its timeout.
    let fenced = Instant::now();
    while fenced.elapsed() < Duration::from_secs(2) {
        Error::unless(!writable(&host)?, || format!("{} still accepts writes, although {successor}", host.name()))?;
        thread::sleep(Duration::from_millis(100));
    }
    scene.writes()?;
    Error::unless(!writable(&host)?, || format!("{} accepts writes again while partitioned", host.name()))?;
    host.heal()?;
    Ok(successor)
}

/// With three members, the primary does not go on alone.
fn cut_from_standbys(scene: &Scene<'_>) -> Result<String> {
    let host = scene.primary()?;
    host.cut_ports(&scene.others(), &DATABASE)?;
    // Confirmed commits may still be on their way to the clients.
    thread::sleep(Duration::from_secs(1));
    let before = scene.workload.acknowledged();
    thread::sleep(Duration::from_secs(CUT - 1));
    let (acknowledged, roles) = (scene.workload.acknowledged() - before, scene.cluster.roles()?);
    host.heal()?;
    let has_successor = roles.primaries.iter().any(|primary| *primary != host.name());
    Error::unless(acknowledged == 0 || has_successor, || {
        format!("{} acknowledged {acknowledged} commits without a standby", host.name())
    })?;
    scene.writes()?;
    scene.settled()
}

/// In turn shorter and longer than a session lasts.
fn flapping(scene: &Scene<'_>) -> Result<String> {
    let host = scene.primary()?;
    for (down, up) in [(500, 500), (2_000, 500), (4_000, 1_000), (6_000, 2_000), (1_000, 200), (3_000, 300)] {
        host.cut()?;
        thread::sleep(Duration::from_millis(down));
        host.heal()?;
        thread::sleep(Duration::from_millis(up));
    }
    scene.writes()?;
    scene.settled()
}
