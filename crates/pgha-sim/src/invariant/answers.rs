//! A former primary answers nothing once its successor has acknowledged a write.
//!
//! Source: docs/internals/safety.md, C2. That no commit is lost which a client has seen is [`super::durability`].

use crate::violation::Violation;
use crate::world::World;

/// `host` answers a query without a round trip to its standby.
pub fn check(world: &mut World, host: usize) {
    let Some(own) = world.hosts[host].pg.data.as_ref().map(|data| data.at.branch) else { return };
    let Some(newest) = world.oracle.newest.filter(|newest| *newest != own) else { return };
    if world.wal.branch(newest).system == world.wal.branch(own).system && world.oracle.promised.contains_key(&newest) {
        let (name, timeline) = (&world.names[host], world.wal.timeline(newest));
        let text = format!("{name} answers a query although timeline {timeline} has acknowledged a write");
        world.violate(Violation::new("no stale answer", text));
    }
}
