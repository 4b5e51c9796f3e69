//! Slow actions.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::diagnostics::failure::Failure;
use crate::types::time::Instant;

/// A slow action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobKind {
    /// `initdb`, or the newest backup.
    Bootstrap,
    /// The roles that members need, in a cluster that is not recorded yet.
    Prepare,
    /// Start of the postmaster.
    Start,
    /// Checkpoint, then a clean stop.
    Stop,
    /// Promotion.
    Promote,
    /// `pg_rewind`.
    Rewind,
    /// A fresh copy.
    Clone,
    /// Logical slots are copied from the leader, while Postgres is stopped.
    CopySlots,
}

impl fmt::Display for JobKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bootstrap => "bootstrapping the cluster",
            Self::Prepare => "creating pgha's roles",
            Self::Start => "starting PostgreSQL",
            Self::Stop => "stopping PostgreSQL",
            Self::Promote => "promoting",
            Self::Rewind => "pg_rewind",
            Self::Clone => "cloning",
            Self::CopySlots => "copying logical slots",
        })
    }
}

/// A slow action under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningJob {
    /// What.
    pub kind: JobKind,
    /// Since when.
    pub since: Instant,
    /// It may end with a Postgres that accepts writes.
    pub writes: bool,
    /// It was given up and has not ended: it waits for a disk. It begins nothing any more; with `writes` it had given the
    /// order before.
    #[serde(default)]
    pub abandoned: bool,
}

impl RunningJob {
    /// Nothing can come of it any more.
    pub fn is_spent(&self) -> bool {
        self.abandoned && !self.writes
    }
}

/// A slow action that ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedJob {
    /// What.
    pub kind: JobKind,
    /// How.
    pub outcome: Outcome,
}

/// How a slow action ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// As intended.
    Done,
    /// Otherwise.
    Failed(Failure),
}
