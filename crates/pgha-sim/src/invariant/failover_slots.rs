//! The consumer of a failover slot is never ahead of a synchronous standby that takes over, and the agent leaves synchronized slots
//! to PostgreSQL.
//!
//! Source: docs/internals/safety.md, K4.

use std::collections::BTreeSet;

use pgha_core::types::name::SlotName;

use crate::violation::Violation;
use crate::world::World;

/// A consumer has just connected to `host`.
pub fn check_consumer(world: &mut World, index: usize, host: usize) {
    let consumer = &world.consumers[index];
    let Some(data) = &world.hosts[host].pg.data else { return };
    // After an early failover, the former primary accepts connections until its lease expires.
    let is_latest = world.zk.committed.cluster.epoch.leader.as_ref() == Some(&world.names[host]);
    let is_protected = is_latest
        && world.scenario.has_failover_slots()
        && world.scenario.settings.is_synchronous()
        && consumer.logical;
    if let Some(ahead) = consumer.has.iter().find(|has| is_protected && !world.wal.contains(data.at, **has)) {
        let text = format!("{} has read up to {ahead:?}, which {} does not have", consumer.slot, world.names[host]);
        world.violate(Violation::new("consumer not ahead", text));
    }
}

/// The agent on `host` orders that these slots be advanced or dropped.
pub fn check_untouched<'a>(world: &mut World, host: usize, mut slots: impl Iterator<Item = &'a SlotName>) {
    let pg = &world.hosts[host].pg;
    let Some(data) = pg.data.as_ref().filter(|_| pg.server.as_ref().is_some_and(|server| !server.primary)) else {
        return;
    };
    if let Some(slot) = slots.find(|slot| data.slots.is_synced(slot)) {
        let text = format!("{} advances or drops {slot}, which PostgreSQL synchronizes", world.names[host]);
        world.violate(Violation::new("synchronized slots", text));
    }
}

/// The agent on `host` drops these slots. Site switchovers are no reason to give up a copy of a permanent failover slot.
pub fn check_kept(world: &mut World, host: usize, slots: &BTreeSet<SlotName>) {
    let Some(data) = world.hosts[host].pg.data.as_ref().filter(|_| world.scenario.sites.is_some()) else { return };
    if let Some(slot) = slots.iter().find(|slot| data.slots.usable(slot).is_some_and(|copy| copy.failover)) {
        let text = format!("{} drops its usable copy of {slot}", world.names[host]);
        world.violate(Violation::new("slot copies", text));
    }
}
