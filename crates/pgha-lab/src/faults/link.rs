//! Partial partitions: two database hosts lose each other, but both reach the third. No failover may follow.
//!
//! `ZooKeeper`'s leader is at one end of the cut, beside a standby: the server at the other end loses it, and serves nobody any
//! more, while the other two go on.

use std::{thread, time::Duration};

use super::{
    ensemble,
    fault::{Fault, Impact},
    scene::Scene,
};
use crate::{Direction, Error, Result, cluster::DATABASES};

/// Longer than a session with `ZooKeeper` lasts, and than Postgres keeps a connection that is silent.
const CUT: Duration = Duration::from_secs(15);

pub(super) const FAULTS: &[Fault] = &[
    fault("link-primary-sync", "link between primary and synchronous standby cut", true, |scene| {
        cut(scene, Role::Primary, Direction::Both, Role::Sync)
    }),
    fault("link-primary-to-sync", "packets from primary to synchronous standby dropped", false, |scene| {
        cut(scene, Role::Primary, Direction::Outgoing, Role::Sync)
    }),
    fault("link-sync-to-primary", "packets from synchronous standby to primary dropped", false, |scene| {
        cut(scene, Role::Primary, Direction::Incoming, Role::Sync)
    }),
    fault("link-primary-async", "link between primary and asynchronous standby cut", false, |scene| {
        cut(scene, Role::Primary, Direction::Both, Role::Async)
    }),
    fault("link-primary-to-async", "packets from primary to asynchronous standby dropped", false, |scene| {
        cut(scene, Role::Primary, Direction::Outgoing, Role::Async)
    }),
    fault("link-async-to-primary", "packets from asynchronous standby to primary dropped", false, |scene| {
        cut(scene, Role::Primary, Direction::Incoming, Role::Async)
    }),
    fault("link-standbys", "link between the standbys cut", false, |scene| {
        cut(scene, Role::Async, Direction::Both, Role::Sync)
    }),
    fault("link-async-to-sync", "packets from asynchronous to synchronous standby dropped", false, |scene| {
        cut(scene, Role::Async, Direction::Outgoing, Role::Sync)
    }),
    fault("link-sync-to-async", "packets from synchronous to asynchronous standby dropped", false, |scene| {
        cut(scene, Role::Async, Direction::Incoming, Role::Sync)
    }),
];

const fn fault(
    slug: &'static str,
    name: &'static str,
    essential: bool,
    inject: fn(&Scene<'_>) -> Result<String>,
) -> Fault {
    Fault { slug, name, required: "No failover.", essential, machine: false, impact: Impact::StandbyReplaced, inject }
}

/// What a host is for the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Primary,
    Sync,
    Async,
}

impl Role {
    fn name<'a>(self, scene: &'a Scene<'_>) -> &'a str {
        let before = &scene.before;
        let other = || DATABASES.into_iter().find(|name| *name != before.primary && *name != before.sync);
        match self {
            Self::Primary => &before.primary,
            Self::Sync => &before.sync,
            Self::Async => other().unwrap_or_default(),
        }
    }
}

fn cut(scene: &Scene<'_>, near: Role, direction: Direction, far: Role) -> Result<String> {
    let (near, far) = (scene.host(near.name(scene))?, scene.host(far.name(scene))?);
    ensemble::lead(scene, &far)?;
    scene.workload.lap();
    near.cut_partly(direction, &[far.name()])?;
    scene.keeps_its_primary(CUT)?;
    near.heal()?;
    scene.writes()?;
    // What was late is over.
    thread::sleep(Duration::from_secs(2));
    let told = scene.settled()?;
    Error::unless(told == format!("{} remained primary", scene.before.primary), || {
        format!("one link was cut, and {told}")
    })?;
    Ok(told)
}
