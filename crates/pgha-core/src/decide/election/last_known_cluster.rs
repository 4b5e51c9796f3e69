//! What a member knows of its cluster, should ZooKeeper lose the records.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::observation::Cluster;
use crate::types::name::{Epoch, NodeName, SystemId};
use crate::wire::Initialize;

/// Somebody has led, and this member does not know who.
pub(super) const UNKNOWN: &str = "the last leader";

/// The cluster as ZooKeeper last showed it. Kept across restarts. The default is a cluster of which nothing is known but that it was
/// made: this member's note of it is garbage.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownCluster {
    /// Whose data it is.
    pub system_id: Option<SystemId>,
    /// Its members, those included that are away and for which WAL is kept.
    pub members: BTreeSet<NodeName>,
    /// The newest leadership.
    pub epoch: Epoch,
    /// Whose it was.
    pub leader: Option<NodeName>,
}

impl KnownCluster {
    /// The leader for which others wait, in words.
    pub(super) fn last_leader(&self) -> String {
        self.leader.as_ref().map_or_else(|| UNKNOWN.to_owned(), NodeName::to_string)
    }

    /// Takes note of a cluster that has been made, and of who leads it again where its records are lost.
    pub(in crate::decide) fn learn(known: &mut Option<Self>, cluster: &Cluster) {
        let (Some(_), leader @ Some(_)) = (cluster.epoch.version, &cluster.epoch.leader) else { return };
        let epoch = cluster.epoch.epoch;
        let Initialize::Done(system_id) = cluster.initialize else {
            if let Some(known) = known.as_mut().filter(|known| known.epoch < epoch) {
                (known.epoch, known.leader) = (epoch, leader.clone());
            }
            return;
        };
        let belongs = |name: &&NodeName| {
            cluster.members.contains_key(*name) || cluster.status.retain_slots.contains(&name.slot())
        };
        let is_known = known.as_ref().is_some_and(|known| {
            (known.system_id, known.epoch, &known.leader) == (Some(system_id), epoch, leader)
                && known.members.iter().all(|name| belongs(&name))
                && cluster.members.keys().all(|name| known.members.contains(name))
        });
        if !is_known {
            let before = known.take().map(|known| known.members).unwrap_or_default();
            let members = before.iter().filter(belongs).chain(cluster.members.keys()).cloned().collect();
            *known = Some(Self { system_id: Some(system_id), members, epoch, leader: leader.clone() });
        }
    }
}
