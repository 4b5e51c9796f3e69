//! Placeholders for the logical slots that a new primary lacks.
//!
//! Many consumers create a missing slot again, and would skip the changes in between without an error. A placeholder is a physical
//! slot of the same name: a running standby can create it, it retains no WAL, and a consumer can neither read nor create its slot.

use std::collections::BTreeSet;

use super::slot_copies::is_stale;
use super::view::View;
use crate::decide::action::Action;
use crate::observation::{Cluster, Postgres, Role, Slot, Slots, Standby, UpgradeStage};
use crate::types::name::SlotName;

/// Placeholders for the slots of which this standby has no copy, or one that could skip changes. An invalidated copy gives errors itself.
pub(super) fn before_promotion(view: &View<'_>, cluster: &Cluster, standby: &Standby) -> Option<Action> {
    let misleads = |name: &SlotName, copy: &Slot| {
        !copy.invalidated && !copy.synced && (copy.incomplete || is_stale(cluster, name, copy))
    };
    let copies = standby.slots.logical.iter().filter(|(name, copy)| misleads(name, copy));
    let replaced = copies.map(|(name, _)| name).filter(|name| cluster.kept_slots().contains(name));
    let slots = missing(view, cluster, &standby.slots, |_| true).into_iter().chain(replaced.cloned());
    order(view, slots.collect()).filter(|_| standby.closed.is_none())
}

/// Placeholders that the primary could not create earlier: it was a closed standby, or has started from a restored copy.
pub(super) fn of_primary(view: &View<'_>, cluster: &Cluster) -> Option<Action> {
    let Postgres::Running(running) = &view.obs.postgres else { return None };
    let Role::Primary(primary) = &running.role else { return None };
    cluster.leader.as_ref().filter(|leader| leader.is_my_session)?;
    order(view, missing(view, cluster, &primary.slots, |slot| cluster.is_inherited(running.timeline, slot)))
}

/// A consumer cannot create its slot either while `max_replication_slots` leaves no room.
fn missing(
    view: &View<'_>,
    cluster: &Cluster,
    slots: &Slots,
    is_lost: impl Fn(&SlotName) -> bool,
) -> BTreeSet<SlotName> {
    let recorded = cluster.status.recorded_slots().into_keys();
    let lost = recorded.filter(|slot| !slots.has(slot) && cluster.may_keep(slot) && is_lost(slot));
    lost.take(view.free_slots()).cloned().collect()
}

/// After a major upgrade, the primary recreates its slots before it admits clients.
fn order(view: &View<'_>, slots: BTreeSet<SlotName>) -> Option<Action> {
    let recreates = view.obs.upgrade.as_ref().is_some_and(|upgrade| upgrade.stage == UpgradeStage::Closed);
    (!slots.is_empty() && !recreates).then_some(Action::CreatePlaceholders(slots))
}
