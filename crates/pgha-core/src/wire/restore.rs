//! Znode `pgha/restore`, and the bodies of `/pgha/restore`: a request to make a restored copy the primary, and its progress.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::codec::document;
use crate::restore::CopyId;
use crate::types::lsn::Timeline;
use crate::types::name::{Epoch, NodeName};

/// The body of `POST /pgha/restore`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct RestoreBody {
    /// The member that has the copy.
    pub member: NodeName,
    /// The copy, which must have reached its target.
    pub copy: CopyId,
}

document!(RestoreBody, "the restore request", "a JSON object with `member` and `copy`");

/// The steps of a restore, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RestorePhase {
    /// The member has yet to reserve a timeline.
    Requested,
    /// The member promotes the copy, which no client can reach.
    Promoting,
    /// The copy is shut down on its new timeline.
    Ready,
    /// The primary shuts down, and releases the leader lock for the member.
    HandingOver,
    /// The member takes the leader lock, and replaces its data directory with the copy.
    Installing,
    /// The copy's timeline is the cluster's. No client could write to the copy before.
    Done,
    /// The cluster keeps its old data.
    Canceled,
}

impl RestorePhase {
    /// Whether the restore has ended, one way or the other.
    pub fn is_over(self) -> bool {
        matches!(self, Self::Done | Self::Canceled)
    }
}

impl fmt::Display for RestorePhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Requested => "reserving a timeline",
            Self::Promoting => "promoting the copy",
            Self::Ready => "waiting for the leader lock",
            Self::HandingOver => "stopping the old primary",
            Self::Installing => "moving the copy into place",
            Self::Done => "done",
            Self::Canceled => "canceled",
        })
    }
}

/// The current or most recent restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct RestoreRecord {
    /// The member that has the copy.
    pub member: NodeName,
    /// The copy.
    pub copy: CopyId,
    /// The current step.
    pub phase: RestorePhase,
    /// The timeline that is reserved for the copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<Timeline>,
    /// The epoch in which the member is to hold the leader lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<Epoch>,
    /// Why it was canceled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// The timeline of the last restore that was completed: this one, or an earlier one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored: Option<Timeline>,
}

document!(RestoreRecord, "znode `pgha/restore`", "a JSON object with `member`, `copy` and `phase`");

impl RestoreRecord {
    /// The record of a new request, which replaces `previous`.
    pub fn requested(RestoreBody { member, copy }: RestoreBody, previous: Option<&Self>) -> Self {
        let restored = previous.and_then(|previous| previous.restored);
        Self { member, copy, phase: RestorePhase::Requested, timeline: None, epoch: None, why: None, restored }
    }

    /// The same restore in another phase.
    #[must_use]
    pub fn in_phase(&self, phase: RestorePhase) -> Self {
        Self { phase, ..self.clone() }
    }

    /// The same restore, canceled.
    #[must_use]
    pub fn canceled(&self, why: impl Into<String>) -> Self {
        Self { why: Some(why.into()), ..self.in_phase(RestorePhase::Canceled) }
    }

    /// Whether `member` took the leader lock in `epoch` for a restore that is not done. That lock says nothing about its WAL.
    pub fn explains_lock(&self, member: &NodeName, epoch: Epoch) -> bool {
        self.member == *member && self.epoch == Some(epoch) && self.phase != RestorePhase::Done
    }
}
