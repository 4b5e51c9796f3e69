//! A switchover promotes a standby that has copies of the permanent logical slots.
//!
//! Source: docs/internals/safety.md, K3.

use pgha_core::diagnostics::reason::Reason;

use super::preferred::was_equal_candidate;
use crate::scenario::Focus;
use crate::violation::Violation;
use crate::world::World;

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
    let is_handover = world.scenario.focus == Some(Focus::SlotHandover) && cluster.epoch.released;
    if !is_handover || !were_usable || has_slots(world, winner) {
        return;
    }
    let is_better = |rival: &usize| has_slots(world, *rival) && was_equal_candidate(world, *rival, winner);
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
