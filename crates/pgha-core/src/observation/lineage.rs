//! The timelines that a member may follow.
//!
//! Postgres follows the highest timeline that it finds in the archive, whoever put it there. A restored backup that is promoted
//! with archiving enabled leaves one that the cluster never had.

use std::collections::BTreeMap;

use super::cluster::Cluster;
use crate::types::lsn::{Switch, Timeline};
use crate::wire::Initialize;

/// The cluster's current timeline and its ancestors, each with the switch that began it. Timeline 1 has no entry.
pub type Lineage = BTreeMap<Timeline, Switch>;

impl Cluster {
    /// `None` while the records are missing or damaged; a member then keeps what it knew.
    pub fn lineage(&self) -> Option<Lineage> {
        let (switches, newest) = (&self.history.switches.0, self.history.timeline());
        let announced = || self.members.get(&self.leader.as_ref()?.name)?.timeline;
        let is_first = || self.history.newest.or_else(announced) == Some(Timeline(1));
        // `history` alone does not name the current timeline, because a promotion may skip IDs.
        let is_known = if switches.is_empty() { is_first() } else { !self.history.is_guess() };
        if !matches!(self.initialize, Initialize::Done(_)) || !is_known {
            return None;
        }
        let begun = switches.iter().skip(1).map(|switch| switch.parent).chain([newest]);
        Some(begun.zip(switches.iter().cloned()).collect())
    }
}
