//! Failover slots: logical slots that PostgreSQL synchronizes to the standbys itself, and whose consumers it holds back until the
//! standbys have the WAL. A server that is too old for them shows none, so these rules order nothing there.

use std::collections::BTreeSet;

use super::settings::Settings;
use super::view::View;
use crate::decide::action::Action;
use crate::observation::{Cluster, Primary, Slots, Standby};
use crate::sync::{StandbyNames, Step};
use crate::types::name::{NodeName, SlotName, StreamName};

/// Whether PostgreSQL can synchronize slots to this member, which needs a direct connection to the primary. The tags decide rather
/// than the current upstream, because only a restart turns a synchronized slot into a copy that the agent can advance.
pub(super) fn can_synchronize(settings: &Settings, cluster: &Cluster) -> bool {
    !cluster.mode().is_standby() && settings.replicatefrom.is_none() && !settings.nostream && !settings.delayed
}

/// Whether a standby with these slots has its own copy of a failover slot, as after the promotion of its site. It keeps
/// that until its next start hands it to the slot sync worker, which could not recreate it while its consumer is idle.
fn has_copy(cluster: &Cluster, slots: &Slots, name: &SlotName) -> bool {
    cluster.kept_slots().contains(name)
        && slots.logical.get(name).is_some_and(|slot| slot.failover && !slot.synced && !slot.invalidated)
}

/// Whether a standby with these slots leaves `slot` to PostgreSQL's slot sync worker.
pub(super) fn is_synchronized(settings: &Settings, cluster: &Cluster, slots: &Slots, slot: &SlotName) -> bool {
    can_synchronize(settings, cluster)
        && cluster.status.failover_slots.contains(slot)
        && !has_copy(cluster, slots, slot)
}

/// The slot sync worker exits if it finds a copy.
fn is_worker_blocked(cluster: &Cluster, slots: &Slots) -> bool {
    cluster.status.failover_slots.iter().any(|name| has_copy(cluster, slots, name))
}

/// Whether only a start helps, which turns synchronized slots into copies or the other way round: nothing can advance or drop the
/// former without the slot sync worker, and the latter keep it from synchronizing another slot.
pub(super) fn needs_start(settings: &Settings, cluster: &Cluster, slots: &Slots) -> bool {
    let has_synced = slots.logical.values().any(|slot| slot.synced);
    if !can_synchronize(settings, cluster) {
        return has_synced;
    }
    let lacks_slot = !settings.nofailover && cluster.status.failover_slots.iter().any(|name| !slots.has(name));
    is_worker_blocked(cluster, slots) && (lacks_slot || has_synced)
}

/// Runs the slot sync worker only while it has work, because it needs `hot_standby_feedback`. Nothing else can drop a synchronized
/// slot, so it runs until the last one is gone.
pub(super) fn of_standby(view: &View<'_>, cluster: &Cluster, standby: &Standby) -> Option<Action> {
    let needs_slots = !view.settings.nofailover && !cluster.status.failover_slots.is_empty();
    let has_slots = standby.slots.logical.values().any(|slot| slot.synced);
    let wanted = can_synchronize(view.settings, cluster)
        && !is_worker_blocked(cluster, &standby.slots)
        && (needs_slots || has_slots);
    (wanted != standby.slots.sync_enabled).then_some(Action::SetSlotSync(wanted))
}

/// Keeps `synchronized_standby_slots` at the standbys that may be promoted. PostgreSQL waits for every listed slot, so a failed
/// standby must leave the list. `step` is this iteration's change of the synchronous standbys.
pub(super) fn of_leader(view: &View<'_>, cluster: &Cluster, primary: &Primary, step: &Step) -> Option<Action> {
    let candidates = if !primary.slots.logical.values().any(|slot| slot.failover) {
        Vec::new()
    } else if cluster.settings().is_synchronous() {
        synchronous_candidates(cluster, primary, step)
    } else {
        asynchronous_candidates(view, cluster, primary)
    };
    let wanted: BTreeSet<SlotName> =
        candidates.iter().map(NodeName::slot).filter(|slot| primary.slots.physical.contains_key(slot)).collect();
    (wanted != primary.slots.awaited).then_some(Action::SetAwaitedSlots(wanted))
}

/// Consumers wait for a standby as soon as commits do, so it has all that they have when it is added to `sync`.
fn synchronous_candidates(cluster: &Cluster, primary: &Primary, step: &Step) -> Vec<NodeName> {
    let current = StandbyNames::parse(&primary.sync_names);
    let names = if let Step::SetNames(names) = step { names } else { &current };
    names.streams().map(StreamName::member).chain(&cluster.sync.standbys).cloned().collect()
}

/// A stalled standby stays listed for a whole lease: if the primary is the one that is cut off, it is fenced by then.
fn asynchronous_candidates(view: &View<'_>, cluster: &Cluster, primary: &Primary) -> Vec<NodeName> {
    let is_stalled = |name: &NodeName| {
        view.memory
            .leading
            .unconfirmed
            .get(name)
            .is_some_and(|stall| view.now().since(stall.since) >= view.timing().base_ttl())
    };
    let streaming =
        cluster.members.iter().filter(|(_, member)| !member.nofailover && member.sender_in(primary).is_some());
    streaming.map(|(name, _)| name).filter(|name| !is_stalled(name)).cloned().collect()
}
