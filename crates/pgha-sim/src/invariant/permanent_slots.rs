//! Permanent slots exist and advance on every member that needs them.
//!
//! Source: docs/reference/cluster-settings.md, "Permanent slots": a physical one exists on every member and moves with that of the primary; of
//! a logical one each member that may lead has a copy. What was confirmed before the faults were over is known everywhere at the end:
//! positions go from the primary to ZooKeeper to its standbys, once a heartbeat each, and decoding may take its time.

use pgha_core::types::name::SlotName;

use crate::model::slots::Slot;
use crate::violation::Violation;
use crate::world::World;

/// `host` writes these copies. PostgreSQL would not notice one that lacks its WAL before a consumer reads it.
pub fn check_copies(world: &mut World, host: usize, copies: &[(SlotName, Slot)]) {
    let kept = world.hosts[host].pg.data.as_ref().map_or(0, |data| data.kept);
    if let Some((name, _)) = copies.iter().find(|(_, slot)| slot.position < kept) {
        let text = format!("{} copies the slot {name} without its WAL", world.names[host]);
        world.violate(Violation::new("permanent slots", text));
    }
}

/// What is wrong, at the end of a history, under a leader that serves.
pub fn problem(world: &World, leader: usize) -> Option<String> {
    let usable = |host: usize, slot: &SlotName| world.hosts[host].pg.data.as_ref()?.slots.usable(slot);
    let copies = |member: usize| world.scenario.nofailover != Some(member) && world.scenario.nostream != Some(member);
    for consumer in &world.consumers {
        let slot = &consumer.slot;
        let wanted = |member: &usize| *member == leader || !consumer.logical || copies(*member);
        for member in (0..world.scenario.members).filter(wanted) {
            match usable(member, slot) {
                None => return Some(format!("{} has no slot {slot}", world.names[member])),
                Some(copy) if usable(leader, slot).is_some_and(|original| original.source != copy.source) => {
                    return Some(format!(
                        "the slot {slot} of {} has another plugin than the primary's",
                        world.names[member]
                    ));
                }
                Some(copy) if copy.position < consumer.settled => {
                    let old = copy.position;
                    return Some(format!("the slot {slot} of {} stands still at {old}", world.names[member]));
                }
                Some(_) => {}
            }
        }
    }
    None
}
