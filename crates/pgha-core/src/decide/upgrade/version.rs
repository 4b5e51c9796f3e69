//! Whether this member runs the cluster's major version.

use crate::decide::memory::Memory;
use crate::observation::{Dcs, Observation, UpgradeStage};
use crate::wire::{Initialize, UpgradePhase, UpgradeRecord};

/// The record of the upgrade that is staged on this member.
pub(super) fn own_record(obs: &Observation) -> Option<&UpgradeRecord> {
    let (Dcs::Seen(cluster), Some(local)) = (&obs.dcs, &obs.upgrade) else { return None };
    cluster.upgrade.as_ref().filter(|record| record.plan.to.system_id == local.to)
}

/// Whether an upgrade or its revert has left this member behind. It takes no part in replication and elections.
pub fn runs_other_version(memory: &Memory, obs: &Observation) -> bool {
    must_change_version(memory, obs) || has_missed_upgrade(obs)
}

/// A member that was away at the staging waits for the installer. Meanwhile it must not serve its stale data.
fn has_missed_upgrade(obs: &Observation) -> bool {
    let Dcs::Seen(cluster) = &obs.dcs else { return false };
    cluster.upgrade.as_ref().map(|record| record.plan.to.system_id).is_some_and(|new| {
        cluster.initialize == Initialize::Done(new) && obs.postgres.system_id().is_some_and(|own| own != new)
    })
}

/// Whether the cluster has the other one of the two versions that are staged on this member.
pub(super) fn must_change_version(memory: &Memory, obs: &Observation) -> bool {
    let Some(local) = &obs.upgrade else { return false };
    let current = match (own_record(obs), &obs.dcs) {
        (Some(record), _) => Some(record.current().system_id),
        (None, Dcs::Seen(cluster)) if let Initialize::Done(id) = cluster.initialize => Some(id),
        (None, _) => memory.known.as_ref().and_then(|known| known.system_id),
    };
    current == Some(if local.stage.runs_new() { local.from } else { local.to })
}

/// Whether all health checks must fail. The old version serves reads until the new one takes writes.
pub fn is_closed_for_upgrade(memory: &Memory, obs: &Observation) -> bool {
    obs.upgrade.as_ref().is_some_and(|local| local.stage == UpgradeStage::Closed)
        || runs_other_version(memory, obs) && own_record(obs).is_none_or(|it| it.phase != UpgradePhase::Starting)
}
