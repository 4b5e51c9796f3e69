//! A switchover promotes a standby that has copies of the logical slots, and a failover prefers one.
//!
//! Source: docs/internals/safety.md, K3.

use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::Member;
use pgha_core::wire::SynchronousMode;

use super::preferred::was_equal_candidate;
use crate::scenario::Focus;
use crate::time::Span;
use crate::violation::Violation;
use crate::world::World;

const SETTLED: Span = Span::secs(20);

/// The agent on `host` has decided for this reason.
pub fn check_candidate(world: &mut World, host: usize, reason: &Reason) {
    let Reason::HandingOver { to } = reason else { return };
    let Some(candidate) = world.names.iter().position(|name| name.as_str() == to) else { return };
    if world.scenario.focus == Some(Focus::SlotHandover) && has_slots(world, host) && !has_slots(world, candidate) {
        let text = format!("{} hands over to {to}, which has no copy of a logical slot", world.names[host]);
        world.violate(Violation::new("slot handover", text));
    }
}

/// `winner` has just taken the leader lock.
pub fn check_winner(world: &mut World, winner: usize) {
    let cluster = &world.zk.committed.cluster;
    let mut logical = world.consumers.iter().filter(|consumer| consumer.logical);
    let were_usable = logical.all(|consumer| cluster.status.slots.contains_key(&consumer.slot));
    if world.scenario.focus != Some(Focus::SlotHandover) || !were_usable || has_slots(world, winner) {
        return;
    }
    let settings = cluster.settings();
    let is_single = settings.synchronous_mode == SynchronousMode::On && settings.synchronous_node_count == 1;
    // It has had time to replace the only synchronous standby.
    let was_passed_over = |rival: usize| {
        let (name, server) = (&world.names[rival], world.hosts[rival].pg.server.as_ref());
        let is_eligible = |it: &Member| it.is_fit() && !it.nosync && !it.nostream && it.replicatefrom.is_none();
        is_single
            && !cluster.epoch.released
            && cluster.members.get(name).is_some_and(is_eligible)
            && server.is_some_and(|it| !it.primary && world.now.since(it.since) >= SETTLED)
    };
    let is_better = |rival: &usize| {
        has_slots(world, *rival) && (was_equal_candidate(world, *rival, winner) || was_passed_over(*rival))
    };
    if let Some(rival) = (0..world.scenario.members).find(is_better) {
        let text = format!("{} takes over without a logical slot that {} has", world.names[winner], world.names[rival]);
        world.violate(Violation::new("slot handover", text));
    }
}

fn has_slots(world: &World, host: usize) -> bool {
    let mut logical = world.consumers.iter().filter(|consumer| consumer.logical);
    world.hosts[host]
        .pg
        .data
        .as_ref()
        .is_some_and(|data| logical.all(|it| data.slots.usable(&it.slot).is_some_and(|slot| !slot.incomplete)))
}
