//! The finding about an unfinished major upgrade, and the states that an upgrade explains.

use super::table::Finding;
use crate::decide::{Memory, runs_other_version};
use crate::observation::{Cluster, Dcs, Observation};
use crate::wire::UpgradePhase::{Converting, Linking, Released, Reverting, Starting};

pub(super) fn unfinished(cluster: &Cluster) -> Option<Finding> {
    let plan = &cluster.upgrade.as_ref().filter(|it| it.phase == Released)?.plan;
    Some(Finding::UpgradeUnfinished { version: plan.from.version, reserve: plan.reserve.clone()? })
}

/// Whether this member is expected to lack its upstream or its logical slots.
pub(super) fn interrupts_replication(memory: &Memory, observation: &Observation) -> bool {
    let phase = match &observation.dcs {
        Dcs::Seen(cluster) => cluster.upgrade.as_ref().map(|it| it.phase),
        Dcs::Silent { .. } => None,
    };
    matches!(phase, Some(Converting | Linking | Starting | Reverting)) || runs_other_version(memory, observation)
}
