//! Of two eligible standbys with the same WAL, the one with the higher `failover_priority` is promoted.
//!
//! Source: docs/internals/safety.md, A3.

use super::Violation;
use crate::time::Span;
use crate::world::World;

/// `winner` has just taken the leadership.
pub fn check(world: &mut World, winner: usize) {
    let (scenario, cluster) = (&world.scenario, &world.zk.committed.cluster);
    let Some(preferred) = scenario.preferred.filter(|it| scenario.calm && world.led_once && *it != winner) else {
        return;
    };
    let (host, name) = (&world.hosts[preferred], &world.names[preferred]);
    let is_eligible = cluster.members.get(name).is_some_and(|member| member.can_lead && !member.replay_behind)
        && cluster.epoch.leader.as_ref() != Some(name)
        && cluster.failover.member.is_none()
        && (!cluster.settings().is_synchronous() || cluster.sync.standbys.contains(name))
        && (cluster.failsafe.members.is_empty() || cluster.failsafe.members.contains_key(name))
        && host.agent.as_deref().is_some_and(|it| it.is_settled(world.now, Span::millis(world.timing.ttl.0)));
    // WAL that arrives during the election, or from the archive, can be missing from an answer that is up to date.
    let vacant = world.vacant_since.unwrap_or(world.now);
    let at_rest = host.pg.server.as_ref().is_some_and(|it| it.heard.max(it.restored).max(it.replays_until) < vacant);
    let position = |host: usize| world.hosts[host].pg.data.as_ref().map(|data| data.at);
    let is_patient =
        world.hosts[winner].agent.as_deref().is_some_and(|it| it.is_patient(world.clock(winner), world.timing.ttl));
    if is_eligible && at_rest && is_patient && position(preferred) == position(winner) {
        let text =
            format!("{} takes the leadership, and {name} has as much and a higher priority", world.names[winner]);
        world.violate(Violation::new("preferred", text));
    }
}
