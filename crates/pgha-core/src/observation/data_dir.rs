//! The persistent history of a data directory: promotions, rewinds and clones.

use serde::{Deserialize, Serialize};

use super::postgres::{Role, Running};
use crate::lease::Lease;
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::{Epoch, SystemId};

/// What this data directory has been through, kept across restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DataDirHistory {
    /// The last timeline that this member began by a promotion.
    pub promoted_to: Option<Timeline>,
    /// The last timeline that it gave the order to begin; nobody may have been there to see what came of that.
    pub promoting_to: Option<Timeline>,
    /// The leadership under which it last accepted writes.
    #[serde(alias = "led_in")]
    pub last_leader_epoch: Option<Epoch>,
    /// This member made its data itself, for a cluster that it has not seen recorded: nobody can have relied on it.
    pub unrecorded: bool,
    /// The cluster that its data was part of when ZooKeeper last answered.
    pub cluster: Option<SystemId>,
    /// `pg_rewind` was begun and never finished.
    pub rewind_unfinished: bool,
    /// What a copy leaves behind is still there: the data directory that it replaced, or its own beginning.
    pub old_data_kept: bool,
    /// It is, or is being replaced by, a restored copy on this timeline that has not been the primary yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restoring_to: Option<Timeline>,
    /// It is a crashed primary's, and its WAL was found to end before this position.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_before: Option<Lsn>,
}

impl DataDirHistory {
    /// Before a cluster is made here.
    pub fn makes_cluster(&mut self) {
        self.unrecorded = true;
    }

    /// Before the first write can be accepted under this leadership.
    pub fn leads(&mut self, epoch: Epoch) {
        self.last_leader_epoch = Some(epoch);
        (self.restoring_to, self.ends_before) = (None, None);
    }

    /// Before a promotion, which begins this timeline.
    pub fn promotes(&mut self, epoch: Epoch, timeline: Timeline) {
        self.leads(epoch);
        self.promoting_to = Some(timeline);
    }

    /// The order to promote to this timeline was not given. The record of a later attempt stays.
    pub fn promotes_not(&mut self, timeline: Timeline, before: &Self) {
        if self.promoting_to == Some(timeline) {
            (self.promoting_to, self.last_leader_epoch) = (before.promoting_to, before.last_leader_epoch);
        }
    }

    /// After a promotion.
    pub fn promoted(&mut self, timeline: Timeline) {
        self.promoted_to = Some(timeline);
        // Where ZooKeeper held nonsense it is not the one that was ordered, and nobody will ever record that one.
        self.promoting_to = self.promoting_to.map(|_| timeline);
    }

    /// Before `pg_rewind` (`true`), and after one that has changed nothing.
    pub fn rewinds(&mut self, begun: bool) {
        self.rewind_unfinished = begun;
    }

    /// The data is the leader's now: rewound, or copied. What this member promoted before is not in it any more.
    pub fn rebased(&mut self) {
        *self = Self { last_leader_epoch: self.last_leader_epoch, cluster: self.cluster, ..Self::default() };
    }

    /// Before a restored copy on this timeline replaces the data.
    pub fn restores(&mut self, timeline: Timeline) {
        self.restoring_to = Some(timeline);
    }

    /// After it has.
    pub fn restored(&mut self, timeline: Timeline) {
        self.rebased();
        (self.restoring_to, self.promoted_to) = (Some(timeline), Some(timeline));
    }

    /// Postgres runs on it, under this lease; `cluster` is the one that ZooKeeper has on record.
    pub fn runs(&mut self, running: &Running, lease: Option<Lease>, cluster: Option<SystemId>) {
        self.ends_before = None;
        if cluster == Some(running.system_id) {
            (self.unrecorded, self.cluster) = (false, cluster);
        }
        if let (Role::Primary(_), Some(lease)) = (&running.role, lease) {
            self.leads(lease.epoch);
        }
    }

    /// The timeline of a promotion that is not in here: a crash came between the two.
    pub fn missed_promotion(&self, running: &Running) -> Option<Timeline> {
        let promoted = matches!(running.role, Role::Primary(_)) && running.timeline > Timeline(1);
        (promoted && self.promoted_to != Some(running.timeline)).then_some(running.timeline)
    }
}
