//! A restore that is in progress, and the writes that change its record.

use crate::decide::action::{Action, Write};
use crate::observation::Cluster;
use crate::types::lsn::Timeline;
use crate::wire::{Initialize, RestorePhase, RestoreRecord};

/// A restore that is neither done nor canceled.
#[derive(Clone, Copy)]
pub(super) struct Pending<'a> {
    pub(super) record: &'a RestoreRecord,
    /// The version of its znode.
    version: i32,
    /// The copy's timeline, unless a promotion has reserved a later one since: the cluster's timeline IDs must increase.
    pub(super) timeline: Option<Timeline>,
    /// The primary has released the leader lock for the copy, and no member has taken it yet.
    pub(super) is_handed_over: bool,
}

impl<'a> Pending<'a> {
    pub(super) fn of(cluster: &'a Cluster) -> Option<Self> {
        let is_initialized = matches!(cluster.initialize, Initialize::Done(_));
        let record = cluster.restore.as_ref().filter(|record| is_initialized && !record.phase.is_over())?;
        let history = &cluster.history;
        Some(Self {
            record,
            version: cluster.restore.version?,
            timeline: record.timeline.filter(|it| Some(*it) == history.reserved && *it > history.timeline()),
            is_handed_over: cluster.leader.is_none()
                && cluster.epoch.released
                && record.epoch > Some(cluster.epoch.epoch),
        })
    }

    pub(super) fn update(self, record: RestoreRecord) -> Action {
        Action::Write(Write::UpdateRestore { restore: self.version, record, reserve: None })
    }

    pub(super) fn cancel(self, why: &str) -> Action {
        self.update(self.record.canceled(why))
    }

    pub(super) fn reserve(self, timeline: Timeline) -> Action {
        let record = RestoreRecord { timeline: Some(timeline), ..self.record.in_phase(RestorePhase::Promoting) };
        Action::Write(Write::UpdateRestore { restore: self.version, record, reserve: Some(timeline) })
    }
}
