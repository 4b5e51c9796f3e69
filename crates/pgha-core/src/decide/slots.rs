//! Creates, advances and drops replication slots: those of members, permanent ones, and copies of logical ones.

use std::collections::{BTreeMap, BTreeSet};

use super::slot_copies::{is_stale, positions};
use super::view::View;
use super::{failover_slots, topology};
use crate::observation::{Cluster, PermanentSlot, Primary, Slot, Slots, Standby};
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::{NodeName, SlotName};
use crate::types::time::Millis;
use crate::{decide::action::Action, wire::site};

/// The permanent slots of clients.
type Permanent<'a> = BTreeMap<&'a SlotName, &'a PermanentSlot>;

/// The permanent slots of members that `me` keeps while `leader` leads.
///
/// A slot that nothing advances would retain WAL although its member is healthy. So a member has no slot for itself, and there is
/// none for a present member whose position the leader does not publish (`nostream`, `replicatefrom`) except on its upstream.
fn kept_for_members<'a>(cluster: &'a Cluster, leader: &NodeName, me: &NodeName) -> impl Iterator<Item = &'a SlotName> {
    cluster.permanent_member_slots().filter(move |slot| {
        let owner = cluster.members.iter().find(|(name, _)| name.owns(slot));
        let is_needed = owner.is_none_or(|(name, member)| {
            if name == leader { !member.nostream } else { topology::upstream(cluster, leader, name) == Some(leader) }
        });
        is_needed && !me.owns(slot)
    })
}

/// The physical slots that `me` needs while `leader` leads, each once, the most urgent first.
fn physical(cluster: &Cluster, permanent: &Permanent<'_>, leader: &NodeName, me: &NodeName) -> Vec<SlotName> {
    let mut wanted: Vec<SlotName> = topology::slots_of(cluster, leader, me).collect();
    // A member's own slot name passes for a client's until that member has registered.
    let of_clients = permanent.keys().copied().filter(|slot| !is_logical(permanent, slot) && !me.owns(slot));
    for slot in of_clients.chain(kept_for_members(cluster, leader, me)) {
        if !wanted.contains(slot) {
            wanted.push(slot.clone());
        }
    }
    wanted
}

fn is_logical(permanent: &Permanent<'_>, slot: &SlotName) -> bool {
    matches!(permanent.get(slot), Some(PermanentSlot::Logical { .. }))
}

/// Physical slots that are no longer needed. Slots that pgha does not manage are left alone.
fn unused(
    view: &View<'_>,
    cluster: &Cluster,
    permanent: &Permanent<'_>,
    wanted: &[SlotName],
    slots: &Slots,
) -> BTreeSet<SlotName> {
    // Left over from a time as primary, or of a member that now has another upstream.
    let of_a_member = |slot: &&SlotName| cluster.members.keys().any(|name| name != view.me() && name.owns(slot));
    let was_permanent = |slot: &&SlotName| {
        (view.memory.permanent.contains(*slot) || cluster.site.is_some() && **slot == site::slot())
            && !permanent.contains_key(*slot)
    };
    // An entry that was older than its member counts as a client's in the memory; the TTL applies to it all the same.
    let is_obsolete = |slot: &&SlotName| was_permanent(slot) && !view.memory.away.contains_key(*slot);
    let is_own = |slot: &&SlotName| view.me().owns(slot) && cluster.permanent_member_slots().any(|it| it == *slot);
    let given_up = |slot: &&SlotName| view.is_given_up(slot, cluster.settings());
    let is_declared_logical = |slot: &&SlotName| is_logical(permanent, slot) && !cluster.is_placeholder(slots, slot);
    let invalidated =
        slots.physical.iter().filter(|(name, slot)| slot.invalidated && !slot.active && wanted.contains(name));
    (slots.idle().filter(|slot| !wanted.contains(slot)))
        .filter(|slot| {
            of_a_member(slot) || is_own(slot) || is_obsolete(slot) || given_up(slot) || is_declared_logical(slot)
        })
        .chain(invalidated.map(|(name, _)| name))
        .cloned()
        .collect()
}

/// Drops unused slots first, which may make room for missing ones. Those are created in the order of `wanted`, as far
/// as `max_replication_slots` allows.
fn exchange(unused: BTreeSet<SlotName>, wanted: Vec<SlotName>, slots: &Slots, free: usize) -> Vec<Action> {
    let missing = wanted.into_iter().filter(|slot| !slots.has(slot)).take(free).collect::<BTreeSet<_>>();
    let mut actions = Vec::new();
    if !unused.is_empty() {
        actions.push(Action::DropSlots(unused));
    }
    if !missing.is_empty() {
        actions.push(Action::CreateSlots(missing));
    }
    actions
}

/// Whether a permanent logical slot has never existed, as far as a primary on `timeline` can know. Only such a slot is created: in
/// place of one that is lost, a new slot would start later, and its consumer would miss the changes in between without an error.
fn is_new(cluster: &Cluster, timeline: Timeline, slot: &SlotName) -> bool {
    // The first renewal on this timeline completes the list.
    cluster.status.timeline == Some(timeline) && !cluster.status.recorded_slots().contains_key(slot)
}

/// The leader's actions on its slots.
pub(super) fn of_leader(view: &mut View<'_>, cluster: &Cluster, timeline: Timeline, primary: &Primary) -> Vec<Action> {
    let (slots, permanent) = (&primary.slots, cluster.permanent_slots());
    let mut wanted = physical(cluster, &permanent, view.me(), view.me());
    // WAL is retained for absent members, whichever member was the leader when they left.
    let away = |slot: &&SlotName| view.memory.away.contains_key(*slot) && !view.is_given_up(slot, cluster.settings());
    wanted.extend(cluster.status.retain_slots.iter().filter(away).cloned());
    let mut unused = unused(view, cluster, &permanent, &wanted, slots);
    let is_withdrawn = |name: &SlotName| view.memory.permanent.contains(name) && !is_logical(&permanent, name);
    let withdrawn = slots.logical.iter().filter(|(name, slot)| !slot.active && is_withdrawn(name));
    unused.extend(withdrawn.map(|(name, _)| name.clone()));
    // Otherwise a slot that is removed from the settings and added again between two renewals would be gone, and count as lost.
    let has_consumer = |slot: &SlotName| slots.logical.contains_key(slot) || cluster.is_placeholder(slots, slot);
    unused.retain(|slot| !(has_consumer(slot) && cluster.status.logical_slots.contains_key(slot)));
    let free = view.free_slots();
    let without = wanted.iter().filter(|slot| !slots.has(slot)).count();
    let mut actions = exchange(unused, wanted, slots, free);
    // A member without its slot comes first.
    let left = free.saturating_sub(without);
    // A slot is listed before it is created, so that every later primary knows of it. It is tried before it is listed, so that a
    // failover does not lose a slot that has been waiting for its database, its plugin or a long transaction.
    let missing = (permanent.iter())
        .filter(|(name, kind)| ***kind != PermanentSlot::Physical && !slots.has(name))
        .filter(|(name, _)| is_new(cluster, timeline, name) || cluster.is_announced(slots, name))
        .map(|(name, kind)| (SlotName::clone(name), PermanentSlot::clone(kind)));
    let (announced, mut untried): (BTreeMap<SlotName, PermanentSlot>, BTreeMap<SlotName, PermanentSlot>) =
        missing.take(left).partition(|(name, _)| cluster.is_announced(slots, name));
    untried.retain(|name, _| !slots.creatable.contains(name));
    let idle = idle_of_delayed(cluster, primary);
    if !announced.is_empty() {
        actions.push(Action::CreateLogicalSlots(announced));
    } else if !(untried.is_empty() && idle.is_empty()) && is_due(view, TRIAL) {
        actions.push(if untried.is_empty() { Action::AdvanceSlots(idle) } else { Action::TryLogicalSlots(untried) });
    }
    actions
}

/// The unused slots of delayed standbys, with the position to advance them to. Once its stream is interrupted, such a standby
/// finds all further WAL in the archive and may never connect again, so its slot would retain WAL up to `max_slot_wal_keep_size`.
fn idle_of_delayed(cluster: &Cluster, primary: &Primary) -> BTreeMap<SlotName, Lsn> {
    let is_behind = |slot: &Slot| !slot.active && !slot.invalidated && slot.position < primary.flushed;
    let slots = cluster.members.iter().filter(|(_, member)| member.delayed).map(|(name, _)| name.slot());
    slots
        .filter(|name| primary.slots.physical.get(name).is_some_and(is_behind))
        .map(|name| (name, primary.flushed))
        .collect()
}

/// Creates the slots for the members that will stream from this one after its promotion. A standby can have slots too.
pub(super) fn of_members(view: &View<'_>, cluster: &Cluster, standby: &Standby) -> Option<Action> {
    let of_members = topology::slots_of(cluster, view.me(), view.me());
    let missing: BTreeSet<SlotName> =
        of_members.filter(|slot| !standby.slots.has(slot)).take(view.free_slots()).collect();
    (!missing.is_empty() && standby.closed.is_none()).then_some(Action::CreateSlots(missing))
}

/// A logical slot is tried again after this many heartbeats.
const TRIAL: u64 = 10;

fn is_due(view: &mut View<'_>, heartbeats: u64) -> bool {
    let (now, pause) = (view.now(), Millis(view.timing().heartbeat.0 * heartbeats));
    let due = view.memory.slot_work.is_none_or(|ordered| now.since(ordered) >= pause);
    if due {
        view.memory.slot_work = Some(now);
    }
    due
}

/// A standby's actions on its slots.
pub(super) fn of_standby(view: &mut View<'_>, cluster: &Cluster, leader: &NodeName, standby: &Standby) -> Vec<Action> {
    let (slots, permanent) = (&standby.slots, cluster.permanent_slots());
    let wanted = physical(cluster, &permanent, leader, view.me());
    let mut unused = unused(view, cluster, &permanent, &wanted, slots);
    // A slot that the primary does not have would retain WAL forever. A `status` that is not the leader's own proves nothing.
    let kept = cluster.kept_slots();
    let is_gone = |slot: &&SlotName| !kept.contains(*slot) && positions(cluster, leader).is_some();
    unused.extend(slots.logical.keys().filter(is_gone).cloned());
    unused.extend(slots.idle().filter(|slot| cluster.is_placeholder(slots, slot)).cloned());
    // The slot sync worker exits if an unsynchronized slot has the name of a failover slot.
    let must_go = |name: &SlotName, copy: &Slot| {
        // A delayed standby sends no feedback, so the catalog rows of its copies are not protected.
        view.settings.delayed
            || is_stale(cluster, name, copy)
            || failover_slots::is_synchronized(view.settings, cluster, slots, name)
    };
    unused.extend(slots.logical.iter().filter(|(name, copy)| must_go(name, copy)).map(|(name, _)| name.clone()));
    let is_synced = |name: &SlotName| slots.logical.get(name).is_some_and(|slot| slot.synced);
    unused.retain(|name| !is_synced(name));
    let mut actions = exchange(unused, wanted, slots, view.free_slots());
    // Unused slots would retain WAL forever unless they are advanced. The slot of an absent member stays where it is.
    let behind: BTreeMap<SlotName, Lsn> =
        (permanent.into_keys().chain(kept).chain(kept_for_members(cluster, leader, view.me())))
            .filter(|name| !is_synced(name) && !failover_slots::is_synchronized(view.settings, cluster, slots, name))
            .filter_map(|name| {
                let slot = slots.physical.get(name).or_else(|| slots.logical.get(name));
                let slot = slot.filter(|slot| !slot.active && !cluster.is_placeholder(slots, name))?;
                let leaders = positions(cluster, leader)?.get(name).filter(|_| !slot.invalidated)?;
                // A slot cannot be moved beyond what has been replayed.
                let to = (*leaders).min(standby.replayed);
                (to > slot.position).then(|| (name.clone(), to))
            })
            .collect();
    if !behind.is_empty() && is_due(view, 1) {
        actions.push(Action::AdvanceSlots(behind));
    }
    actions.extend(failover_slots::of_standby(view, cluster, standby));
    actions
}
