//! At most one member passes the health check `/primary` and can acknowledge writes.
//!
//! Source: docs/reference/rest.md, `GET /primary`: balancers of any kind send writes to whoever answers 200, and none of them knows how to
//! choose between two. A primary that its synchronous standbys have left may say so until its lease ends (docs/internals/safety.md, S9).

use crate::violation::Violation;
use crate::world::World;

/// A balancer asks everybody.
pub fn check(world: &mut World) {
    let leads_on = |host: usize| {
        let lease = world.hosts[host].agent.as_deref().and_then(|agent| agent.member.lease());
        lease.is_some_and(|lease| lease.holds(world.clock(host), &world.timing))
    };
    let early = world.scenario.settings.early_failover;
    let is_left = |host: usize| early && leads_on(host) && !world.acknowledges(host);
    let mut primaries = (0..world.hosts.len()).filter(|host| world.says_primary(*host) && !is_left(*host));
    if let (Some(one), Some(other)) = (primaries.next(), primaries.next()) {
        let text = format!("{} and {} say that they are the primary", world.names[one], world.names[other]);
        world.violate(Violation::new("offered", text));
    }
}
