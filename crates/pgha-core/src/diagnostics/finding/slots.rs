//! Findings about logical replication slots that a failover would lose, or has lost.

use super::join::join_names;
use super::table::Finding;
use crate::decide::{Memory, Settings};
use crate::observation::{Cluster, JobKind, Primary};
use crate::types::name::SlotName;
use crate::types::time::Instant;

/// Undeclared logical slots that any failover would lose.
pub(super) fn undeclared(cluster: &Cluster, primary: &Primary) -> Option<Finding> {
    let standbys = || cluster.members.iter().filter(|(_, member)| !member.is_primary);
    let is_uncopied = |slot: &&SlotName| {
        cluster.status.undeclared_slots.contains_key(*slot) && !standbys().any(|(name, _)| cluster.has_copy(name, slot))
    };
    let usable = primary.slots.logical.iter().filter(|(_, slot)| !slot.invalidated);
    let slots: Vec<&SlotName> = usable.map(|(name, _)| name).filter(is_uncopied).collect();
    (!slots.is_empty()).then(|| Finding::LogicalSlotsUndeclared { slots: join_names(slots) })
}

/// Logical slots that have existed, and that this primary cannot serve.
pub(super) fn lost(cluster: &Cluster, primary: &Primary) -> Vec<Finding> {
    let lost = |slot: &SlotName| {
        let how = match primary.slots.logical.get(slot) {
            Some(it) if it.invalidated => "is invalidated (it exceeded max_slot_wal_keep_size)",
            None if cluster.is_placeholder(&primary.slots, slot) => {
                "is missing (this member had no usable copy when it became the primary), and a physical slot holds its name"
            }
            None if cluster.is_announced(&primary.slots, slot) => return None,
            None if cluster.status.logical_slots.contains_key(slot) => {
                "is missing (it was dropped, or its creation was interrupted)"
            }
            Some(_) | None => return None,
        };
        Some(Finding::LogicalSlotLost { slot: slot.clone(), how })
    };
    cluster.kept_slots().into_iter().filter_map(lost).collect()
}

/// Logical slots that a standby failed to copy, or has waited too long for.
pub(super) fn not_copied(of: &Settings, memory: &Memory, now: Instant) -> Option<Finding> {
    let failed = memory.backoff.as_ref().filter(|backoff| backoff.kind == JobKind::CopySlots);
    let missing = memory.slot_copies.iter().filter(|(_, copying)| {
        copying.missing.is_some_and(|since| failed.is_some() || now.since(since) >= of.stall_timeout)
    });
    let slots: Vec<&SlotName> = missing.map(|(slot, _)| slot).collect();
    let why = failed.map_or("no usable copy has arrived yet", |backoff| &backoff.failure.why).to_owned();
    (!slots.is_empty()).then(|| Finding::LogicalSlotsMissing { slots: join_names(slots), why })
}
