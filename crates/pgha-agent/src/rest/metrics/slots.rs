//! The metrics of replication slots.

use std::collections::BTreeSet;

use pgha_core::diagnostics::finding::Finding;
use pgha_core::types::name::SlotName;

use super::exposition::Exposition;
use crate::ha_loop::StatusSnapshot;

pub(super) fn render(out: &mut Exposition, published: &StatusSnapshot) {
    let (mut lost, mut ahead) = (BTreeSet::new(), BTreeSet::new());
    for finding in published.findings.keys() {
        match finding {
            Finding::LogicalSlotLost { slot, .. } => _ = lost.insert(slot),
            Finding::LogicalSlotAhead { slot, .. } => _ = ahead.insert(slot),
            _ => {}
        }
    }
    let slots: BTreeSet<&SlotName> = published.slots.keys().chain(lost.union(&ahead).copied()).collect();
    let mut metric = |metric: &str, help: &str, value: &dyn Fn(&SlotName) -> Option<i64>| {
        out.gauges(metric, help, "slot", slots.iter().filter_map(|slot| Some((slot, value(slot)?))));
    };
    metric("pgha_slot_safe_wal_bytes", "WAL that can be written before the slot is invalidated.", &|slot| {
        *published.slots.get(slot)?
    });
    metric("pgha_slot_lost", "1 if the logical slot is invalidated or missing on this primary.", &|slot| {
        Some(lost.contains(slot).into())
    });
    metric("pgha_slot_ahead", "1 if the slot's consumer confirmed WAL that a failover discarded.", &|slot| {
        Some(ahead.contains(slot).into())
    });
}
