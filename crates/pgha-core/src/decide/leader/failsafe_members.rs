//! The members whose promise a primary needs to keep running in failsafe mode.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::observation::Cluster;
use crate::types::name::NodeName;

/// The members that might take over from a leader that cannot reach ZooKeeper.
///
/// Only leaders write the znode `failsafe`, one write at a time, and a session reads its own writes. So the znode can
/// contain only what the leader has seen or has sent since.
///
/// Unknown fields of another version are an error: they might name another member.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FailsafeMembers {
    /// Failsafe mode is on.
    pub on: bool,
    /// The znode as last seen.
    pub recorded: BTreeSet<NodeName>,
    /// The members in all writes sent while the znode had this version. Any of those writes may have succeeded.
    pub ordered: Option<(Option<i32>, BTreeSet<NodeName>)>,
    /// One of those writes was empty, so any member may be promoted.
    pub lifted: bool,
}

impl FailsafeMembers {
    /// Whether nothing is known, as it is until a leader has seen its own lock in ZooKeeper.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// All members that might be promoted; `None` if any member might.
    pub(in crate::decide) fn everybody(&self) -> Option<BTreeSet<NodeName>> {
        let ordered = self.ordered.iter().flat_map(|(_, members)| members);
        let known = self.on && !self.recorded.is_empty() && !self.lifted;
        known.then(|| self.recorded.iter().chain(ordered).cloned().collect())
    }

    /// Records a write that is sent while the znode has this version.
    pub(in crate::decide) fn order(&mut self, version: Option<i32>, members: &BTreeSet<NodeName>) {
        self.lifted |= members.is_empty();
        self.ordered.get_or_insert((version, BTreeSet::new())).1.extend(members.iter().cloned());
    }
}

/// Updates them from the znode `failsafe`.
pub(super) fn update(known: FailsafeMembers, me: &NodeName, cluster: &Cluster) -> FailsafeMembers {
    match &cluster.leader {
        Some(leader) if leader.is_my_session => {
            // Once one write has succeeded, the others expect an outdated version.
            let ordered = known.ordered.filter(|(version, _)| *version == cluster.failsafe.version);
            let mut recorded = known.recorded;
            if !recorded.iter().eq(cluster.failsafe.members.keys()) {
                recorded = cluster.failsafe.members.keys().cloned().collect();
            }
            FailsafeMembers {
                on: cluster.settings().failsafe_mode,
                recorded,
                lifted: known.lifted && ordered.is_some(),
                ordered,
            }
        }
        // There has been no other leader, so the znode is unchanged.
        None if cluster.epoch.leader.as_ref() == Some(me) => known,
        _ => FailsafeMembers::default(),
    }
}
