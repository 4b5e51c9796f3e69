//! The old primary is fenced before another member can take the leader lock.
//!
//! Source: docs/internals/safety.md, L5: at the end of the lease, less the time that it takes, the agent fences. A host that stands still
//! has not fenced, and cannot write; its guard acts when it goes on.

use crate::time::Span;
use crate::violation::Violation;
use crate::world::World;

/// The leadership of `former` has just expired. In failsafe mode the promises of all that might lead stand in for it; that
/// nobody breaks his is looked at when somebody wins.
///
/// A session can end when it was just used again: a follower tells the leader of the ensemble only every half tick whom it has
/// heard of. A lease that was renewed by then holds, and the others wait for its end (L4).
pub fn check(world: &mut World, former: usize) {
    let now = world.clock(former);
    let promised = now < world.hosts[former].promised_until;
    let renewed = world.now.since(world.renewed) < Span::millis(world.timing.ttl.0);
    if world.accepts_writes(former) && !promised && !renewed {
        let text = format!("the leadership of {} is gone and it still accepts writes", world.names[former]);
        world.violate(Violation::new("fenced first", text));
    }
}

/// `winner` has just won the leadership.
pub fn check_others(world: &mut World, winner: usize) {
    // Two that make a cluster at once are not one cluster: before it is recorded nothing is offered to clients.
    let pgha_core::wire::Initialize::Done(system) = world.zk.committed.cluster.initialize else { return };
    let of_this = |host: usize| world.hosts[host].pg.data.as_ref().is_some_and(|data| data.system == system);
    let other = (0..world.hosts.len()).find(|host| *host != winner && of_this(*host) && world.acknowledges(*host));
    if let Some(other) = other {
        let text = format!("{} leads, and {} still acknowledges writes", world.names[winner], world.names[other]);
        world.violate(Violation::new("fenced first", text));
    }
}
