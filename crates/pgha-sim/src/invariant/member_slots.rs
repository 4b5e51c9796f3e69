//! The permanent slot of a member never expires, is on every other member, and retains no WAL that its member does not need.
//!
//! Source: docs/reference/cluster-settings.md, "Permanent slots". While a member tagged `replicatefrom` or `nostream` is present only its upstream has
//! a slot for it, so nothing is promised of the others.

use crate::scenario::{Edit, Fault};
use crate::violation::Violation;
use crate::world::World;

/// The WAL that is written while a position travels from the primary through ZooKeeper to a standby's slot, with a margin.
const LAG: u64 = 2000;

/// Whether a member streams from the leader, whichever member that is.
fn streams_from_leader(world: &World, member: usize) -> bool {
    world.scenario.relayed(member).is_none() && world.scenario.nostream != Some(member)
}

/// Whether the slot of a member has been permanent from the start until now.
fn is_permanent(world: &World, member: usize) -> bool {
    let mut past = world.scenario.faults.iter().filter(|planned| planned.at <= world.now);
    let removed = past.any(|planned| planned.fault == Fault::Edit(Edit::RemoveMemberSlot(member)));
    world.scenario.has_member_slot(member) && !removed
}

/// `host` has dropped the slot of `member`, which was not invalidated.
pub fn check_dropped(world: &mut World, host: usize, member: usize) {
    if is_permanent(world, member) && streams_from_leader(world, member) && world.member(host) != member {
        let text = format!("{} drops the permanent slot of {}", world.names[host], world.names[member]);
        world.violate(Violation::new("permanent member slots", text));
    }
}

/// What is wrong at the end of a history, when every member is back.
pub fn problem(world: &World) -> Option<String> {
    let data = |host: usize| world.hosts[host].pg.data.as_ref();
    let members = 0..world.scenario.members;
    for member in members.clone().filter(|member| world.scenario.has_member_slot(*member)) {
        let slot = world.names[member].slot();
        let promised = is_permanent(world, member) && streams_from_leader(world, member);
        for host in members.clone() {
            let (name, here) = (&world.names[host], data(host)?);
            let needed = here.at.lsn.min(data(member)?.at.lsn);
            match here.slots.usable(&slot).map(|slot| slot.position) {
                Some(_) if host == member => return Some(format!("{name} has a slot for itself")),
                Some(position) if position + LAG < needed => {
                    return Some(format!(
                        "the slot {slot} on {name} is stuck at {position}, its member is at {needed}"
                    ));
                }
                None if promised && host != member => return Some(format!("{name} has no slot {slot}")),
                _ => {}
            }
        }
    }
    None
}
