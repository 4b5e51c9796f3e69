//! The cluster's members, last leader and logical slots, which each member stores in case ZooKeeper loses its data.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::types::name::{Epoch, NodeName, SlotName, SystemId};
use crate::wire::Initialize;
use crate::{observation::Cluster, wire::SiteRecord};

/// Stands for a previous leader whose name is unknown.
pub(super) const UNKNOWN: &str = "the last leader";

/// The cluster as last read from ZooKeeper; it survives restarts. The default stands for a corrupt file: a cluster
/// exists, but nothing is known about it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownCluster {
    /// Its system identifier.
    pub system_id: Option<SystemId>,
    /// Its members, including absent ones for which WAL is retained.
    pub members: BTreeSet<NodeName>,
    /// The latest epoch.
    pub epoch: Epoch,
    /// The leader of that epoch.
    pub leader: Option<NodeName>,
    /// Its mode, if it has had another site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<SiteRecord>,
    /// The logical slots that have existed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub logical_slots: BTreeSet<SlotName>,
}

impl KnownCluster {
    /// The name of the last leader, for a reason's text.
    pub(super) fn last_leader(&self) -> String {
        self.leader.as_ref().map_or_else(|| UNKNOWN.to_owned(), NodeName::to_string)
    }

    /// Records an initialized cluster, or the leader that has resumed after its znodes were lost.
    pub(in crate::decide) fn learn(known: &mut Option<Self>, cluster: &Cluster) {
        if let Some(known) = known.as_mut().filter(|known| cluster.site.is_some() && known.site != *cluster.site) {
            known.site.clone_from(&cluster.site);
        }
        let logical_slots = || cluster.status.recorded_slots().into_keys().cloned().collect::<BTreeSet<_>>();
        if let Some(known) = known {
            known.logical_slots = logical_slots();
        }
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
            *known = Some(Self {
                system_id: Some(system_id),
                members,
                epoch,
                leader: leader.clone(),
                site: Option::clone(&cluster.site),
                logical_slots: logical_slots(),
            });
        }
    }
}
