//! Of two eligible standbys with the same WAL, the one with the higher `failover_priority` is promoted.
//!
//! Source: docs/internals/safety.md, A3.

use crate::time::Span;
use crate::violation::Violation;
use crate::world::World;

/// `winner` has just taken the leader lock.
pub fn check(world: &mut World, winner: usize) {
    let Some(preferred) = world.scenario.preferred.filter(|_| world.scenario.calm) else { return };
    let name = &world.names[preferred];
    // Copies of the logical slots count before the priority.
    let published = |host: usize| world.zk.committed.cluster.members.get(&world.names[host])?.logical_slots.as_ref();
    if was_equal_candidate(world, preferred, winner) && published(preferred) >= published(winner) {
        let text =
            format!("{} takes the leader lock, and {name} has as much WAL and a higher priority", world.names[winner]);
        world.violate(Violation::new("preferred", text));
    }
}

/// Whether `rival` was eligible and had the same WAL as `winner`, which has just taken the leader lock.
pub(super) fn was_equal_candidate(world: &World, rival: usize, winner: usize) -> bool {
    let (cluster, host, name) = (&world.zk.committed.cluster, &world.hosts[rival], &world.names[rival]);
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
    world.led_once && rival != winner && is_eligible && at_rest && is_patient && position(rival) == position(winner)
}
