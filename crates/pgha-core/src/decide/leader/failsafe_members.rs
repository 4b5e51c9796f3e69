//! The members whose promise a primary needs to keep running in failsafe mode.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::observation::Cluster;
use crate::types::name::NodeName;

/// The members that might take over from a leader that ZooKeeper does not answer any more.
///
/// Only leaders write the record, one write at a time, and ZooKeeper shows a session what it has written itself: what a
/// leader has seen and what it has ordered since is all that can be there.
///
/// What another version has added to it is not passed over: it may name a member more.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Electorate {
    /// Failsafe mode is on.
    pub on: bool,
    /// The record as last seen.
    pub recorded: BTreeSet<NodeName>,
    /// What was ordered since, while the record was of this version: any of it may be the one that counts.
    pub ordered: Option<(Option<i32>, BTreeSet<NodeName>)>,
    /// One of the orders was for nobody: then anybody may lead.
    pub lifted: bool,
}

impl Electorate {
    /// Whether nothing is known: not before ZooKeeper has shown a leader its own leadership.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Everybody who might lead; `None` where that may be anybody.
    pub(in crate::decide) fn everybody(&self) -> Option<BTreeSet<NodeName>> {
        let ordered = self.ordered.iter().flat_map(|(_, members)| members);
        let known = self.on && !self.recorded.is_empty() && !self.lifted;
        known.then(|| self.recorded.iter().chain(ordered).cloned().collect())
    }

    /// An order goes out while the record has this version.
    pub(in crate::decide) fn order(&mut self, version: Option<i32>, members: &BTreeSet<NodeName>) {
        self.lifted |= members.is_empty();
        self.ordered.get_or_insert((version, BTreeSet::new())).1.extend(members.iter().cloned());
    }
}

/// Updates them from the znode `failsafe`.
pub(super) fn update(known: Electorate, me: &NodeName, cluster: &Cluster) -> Electorate {
    match &cluster.leader {
        Some(leader) if leader.is_my_session => {
            // Once one of the orders has come about, the others are for a version that is gone.
            let ordered = known.ordered.filter(|(version, _)| *version == cluster.failsafe.version);
            let mut recorded = known.recorded;
            if !recorded.iter().eq(cluster.failsafe.members.keys()) {
                recorded = cluster.failsafe.members.keys().cloned().collect();
            }
            Electorate {
                on: cluster.settings().failsafe_mode,
                recorded,
                lifted: known.lifted && ordered.is_some(),
                ordered,
            }
        }
        // Nobody has led since, so nobody has written it since.
        None if cluster.epoch.leader.as_ref() == Some(me) => known,
        _ => Electorate::default(),
    }
}
