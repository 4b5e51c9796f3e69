//! If only one link between two hosts fails, there is no failover, and commits wait only until another standby is
//! synchronous.
//!
//! Source: partial partitions ("An Analysis of Network-Partitioning Failures in Cloud Systems", OSDI 2018). Everybody reaches
//! everybody else through a third host, ZooKeeper's servers too.

use crate::scenario::FIRST_FAULT;
use crate::time::{Span, Time};
use crate::violation::Violation;
use crate::world::{Host, World};

/// For the turns in which one standby gives way to another, and in two of which every walsender has to take a setting, which
/// takes it 0.9 s here.
const TURNS: Span = Span::millis(2200);

/// The leadership was taken.
pub fn check_leader(world: &mut World) {
    // With two members nobody else can tell a cut link from a lost leader: then the standby may take over, for which commits wait.
    let witness = world.scenario.members > 2 || !world.scenario.settings.early_failover;
    if world.scenario.one_link && world.led_once && witness {
        world.violate(Violation::new("link", "the leadership changed, and one link was cut".to_owned()));
    }
}

/// A commit was acknowledged that had begun then.
pub fn check_commit(world: &mut World, since: Time) {
    let waited = world.now.since(since);
    // It is looked for once a heartbeat at least, and seen to stand still for one. A renewal that the same cut has swallowed
    // holds the primary up until its answer is late.
    let looks = Span::millis(2 * world.timing.heartbeat.0 + world.timing.late().0);
    let limit = Span(looks.0 + TURNS.0);
    // Before that the cluster is in the making.
    let made = since >= FIRST_FAULT;
    // One that copies logical slots may have been started anew just then, or since, and replays what it has before it streams.
    let members = &world.hosts[..world.scenario.members];
    let restarted = |host: &Host| {
        host.pg.server.as_ref().is_none_or(|server| server.ready.max(server.replays_until) + limit > since)
    };
    let copies = world.scenario.has_logical_slots() && members.iter().any(restarted);
    let spare = world.scenario.has_spare_standby() && world.whole_when_cut && !copies;
    if world.scenario.one_link && spare && made && waited > limit {
        let text = format!("a commit waited for {} ms, and one link was cut", waited.as_millis());
        world.violate(Violation::new("link", text));
    }
}
