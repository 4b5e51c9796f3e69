//! One unfit member neither keeps the synchronous role nor leaves the cluster without a primary that clients reach.
//!
//! Source: docs/internals/safety.md, A11.

use pgha_core::wire::SynchronousMode;

use crate::model::postgres::Server;
use crate::scenario::{Defect, Fault, Planned};
use crate::time::Span;
use crate::violation::Violation;
use crate::world::World;

/// The agents have reacted to a defect by then.
const REACTION: Span = Span::secs(20);
/// A synchronous standby is replaced by then, even if both reloads on the primary take their longest, 8 s.
const REPLACEMENT: Span = Span::secs(28);
/// The cluster has recovered by then from whatever happened during a defect.
const RECOVERY: Span = Span::secs(105);

fn violated(world: &mut World, host: usize, what: &str) {
    let text = format!("{} {what}", world.names[host]);
    world.violate(Violation::new("fit successor", text));
}

/// Called regularly.
pub fn check(world: &mut World) {
    if !world.scenario.has_fit_successor {
        return;
    }
    let members = 0..world.scenario.members;
    let current = |host: usize| Some((host, world.hosts[host].defect.clone().filter(|it| it.1.contains(&world.now))?));
    let Some((host, (defect, time))) = members.clone().find_map(current) else { return };
    let server = |host: usize| world.hosts[host].pg.server.as_ref();
    let serves =
        |host: usize| server(host).is_some_and(Server::writable) && !world.has_defect(host, Defect::PortClosed);
    let is_quiet = world.scenario.faults.iter().all(|it| it.at <= time.start || it.at > world.now);
    let cluster = &world.zk.committed.cluster;
    let is_replaceable = cluster.settings().synchronous_mode == SynchronousMode::On
        && members.clone().any(|other| other != host && server(other).is_some_and(|it| it.receiver.is_some()));
    // It was promoted before it could know, and the others cannot rewind from it (docs/limitations.md).
    let is_early = |it: &Planned| {
        matches!(it.fault, Fault::Power(_) | Fault::Switchover(_))
            && (time.start..time.start + REACTION).contains(&it.at)
    };
    let is_irreplaceable = defect == Defect::PortClosed
        && world.scenario.faults.iter().any(is_early)
        && server(host).is_some_and(Server::writable)
        && members.clone().all(|other| other == host || server(other).is_none());
    // As in any restart of the synchronous standby, `sync` lists none until another has caught up.
    let was_restarting =
        defect == Defect::OutsideUnit && world.scenario.faults.iter().any(is_early) && cluster.sync.standbys.is_empty();
    if world.now.since(time.start) >= RECOVERY && !is_irreplaceable && !was_restarting && !members.clone().any(serves) {
        violated(world, host, "is unfit, and no other member has become the primary");
    } else if is_quiet && world.runs_with(host, defect, REPLACEMENT) {
        if defect == Defect::OutsideUnit && !serves(host) {
            violated(world, host, "still runs outside its unit");
        } else if is_replaceable && cluster.sync.standbys.contains(&world.names[host]) {
            violated(world, host, "is unfit, and still the synchronous standby");
        }
    }
}

/// A clean shutdown begins. A diverged standby is stopped in any case, so that it serves no discarded rows.
pub fn check_stop(world: &mut World, host: usize) {
    let at = |host: usize| world.hosts[host].pg.data.as_ref().map(|data| data.at);
    let leader = world.zk.committed.leader.and_then(|(leader, _)| at(leader));
    let has_diverged = leader.zip(at(host)).is_some_and(|(leader, own)| !world.wal.contains(leader, own));
    if world.scenario.has_fit_successor && !has_diverged && world.runs_with(host, Defect::CannotStart, REACTION) {
        violated(world, host, "is stopped although it cannot be started again");
    }
}
