//! The logical slots that the cluster keeps across changes of the primary, and their record in `status`.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::Cluster;
use super::slots::Slots;
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::{NodeName, SlotName};
use crate::wire::PermanentSlot;

/// The recorded source of a slot that has a placeholder. It matches no copy, so the standbys drop theirs.
const LOST: i32 = i32::MIN;
/// The recorded source of a slot that the primary is about to create. For any other primary, the slot has existed.
const ANNOUNCED: i32 = LOST + 1;

impl Cluster {
    /// Whether a logical slot of this name is kept. A subscription whose table synchronization slot is missing starts that table
    /// again or fails, so such a short-lived slot is not worth a standby's restart.
    pub fn may_keep(&self, slot: &SlotName) -> bool {
        let is_number = |part: &str| part.parse::<u64>().is_ok();
        let parts: Vec<&str> = slot.as_str().split('_').collect();
        let is_table_sync = matches!(parts[..], ["pg", subscription, "sync", table, system]
            if [subscription, table, system].into_iter().all(is_number));
        let is_physical = self.permanent_slots().get(slot).is_some_and(|kind| **kind == PermanentSlot::Physical);
        !is_table_sync && !is_physical && !self.status.is_of_a_member(slot, self.members.keys())
    }

    /// The logical slots that standbys copy: the declared ones, and those that consumers have created.
    pub fn kept_slots(&self) -> BTreeSet<&SlotName> {
        let recorded = self.status.recorded_slots().into_keys();
        self.settings().logical_slots().chain(recorded).filter(|slot| self.may_keep(slot)).collect()
    }

    /// Whether `member` has a usable copy. An agent that publishes none may be of an older version, which kept only declared and
    /// failover slots, and is assumed to have those.
    pub fn has_copy(&self, member: &NodeName, slot: &SlotName) -> bool {
        match self.members.get(member).and_then(|member| member.logical_slots.as_ref()) {
            Some(copies) => copies.contains(slot),
            None => self.settings().logical_slots().chain(&self.status.failover_slots).any(|it| it == slot),
        }
    }

    /// Whether `member` has all the logical slots that were usable on the primary at its last renewal.
    pub fn has_all_copies(&self, member: &NodeName) -> bool {
        let published = self.kept_slots().into_iter().filter(|slot| self.status.slots.contains_key(*slot));
        published.chain(&self.status.failover_slots).all(|slot| self.has_copy(member, slot))
    }

    /// [`Status::logical_slots`](crate::wire::Status::logical_slots) as a primary on `timeline` with these slots renews it. A slot
    /// is listed before its creation, and for as long as it is declared.
    pub fn established_slots(&self, timeline: Timeline, slots: &Slots) -> BTreeMap<SlotName, Option<i32>> {
        if self.config.is_none() {
            return self.status.logical_slots.clone();
        }
        let entry = |name: &SlotName| {
            let dropped = self.status.logical_slots.get(name).copied();
            // A previous primary of an older version has published only the position.
            let published = self.status.timeline != Some(timeline) && self.status.slots.contains_key(name);
            let announced = slots.creatable.contains(name).then_some(Some(ANNOUNCED));
            self.slot_record(timeline, slots, name)
                .or_else(|| Some((name.clone(), dropped.or(published.then_some(None)).or(announced)?)))
        };
        self.settings().logical_slots().filter(|name| self.may_keep(name)).filter_map(entry).collect()
    }

    /// The same for [`Status::undeclared_slots`](crate::wire::Status::undeclared_slots). A slot stays listed until it, or its
    /// placeholder, is dropped on the primary.
    pub fn undeclared_slots(&self, timeline: Timeline, slots: &Slots) -> BTreeMap<SlotName, Option<i32>> {
        let declared = self.established_slots(timeline, slots);
        let names = slots.logical.keys().chain(self.status.recorded_slots().into_keys());
        let undeclared = names.filter(|name| !declared.contains_key(*name) && self.may_keep(name));
        undeclared.filter_map(|name| self.slot_record(timeline, slots, name)).collect()
    }

    /// The record of a slot that exists, has a placeholder, or needs one.
    fn slot_record(&self, timeline: Timeline, slots: &Slots, name: &SlotName) -> Option<(SlotName, Option<i32>)> {
        // A slot that is being created has no position yet.
        if let Some(own) = slots.logical.get(name).filter(|slot| slot.position != Lsn::INVALID) {
            return Some((name.clone(), own.source));
        }
        if self.is_placeholder(slots, name) {
            return Some((name.clone(), Some(LOST)));
        }
        self.is_inherited(timeline, name).then(|| (name.clone(), None))
    }

    /// Whether a slot has existed, but not on the primary of `timeline` as far as that has published. If it is missing there, it was
    /// lost and not dropped.
    pub fn is_inherited(&self, timeline: Timeline, slot: &SlotName) -> bool {
        let recorded = self.status.recorded_slots();
        recorded.get(slot).is_some_and(|source| source.is_none() || self.status.timeline != Some(timeline))
    }

    /// Whether a slot is listed only because the primary with these slots is about to create it.
    pub fn is_announced(&self, slots: &Slots, name: &SlotName) -> bool {
        slots.creatable.contains(name) && self.status.logical_slots.get(name) == Some(&Some(ANNOUNCED))
    }

    /// Whether a physical slot that retains no WAL has the name of a logical slot that has existed.
    pub fn is_placeholder(&self, slots: &Slots, name: &SlotName) -> bool {
        slots.physical.get(name).is_some_and(|slot| slot.position == Lsn::INVALID && !slot.invalidated)
            && self.status.recorded_slots().contains_key(name)
            && self.may_keep(name)
    }
}
