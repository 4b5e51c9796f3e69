//! A consumer of a logical slot misses no change, whichever member is the primary, even if it creates a missing slot again.
//!
//! Source: docs/reference/cluster-settings.md, "Permanent slots": it may be given again what it confirmed, and misses nothing. If
//! its slot is invalidated or missing, it gets an error until an operator recreates the slot.

use crate::violation::Violation;
use crate::world::World;

/// A consumer has just connected to `host`, and reads on from `from`.
pub fn check(world: &mut World, index: usize, host: usize, from: u64) {
    let consumer = &world.consumers[index];
    let Some(data) = &world.hosts[host].pg.data else { return };
    // Its snapshot may have been taken as soon as the slot existed, before any read.
    let made = consumer.made.iter().filter_map(|made| world.wal.shared(data.at, *made)).max();
    let Some(known) = consumer.known(&world.wal, data.at).max(made).filter(|_| consumer.logical) else { return };
    if from <= known {
        return;
    }
    let text = format!(
        "{} reads on from {from} on {}, and of what is there it has seen what lies before {known}",
        consumer.slot, world.names[host]
    );
    world.violate(Violation::new("no change missed", text));
}
