//! Jobs: slow actions, such as a start, rewind or clone, that run in the background.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::diagnostics::failure::Failure;
use crate::types::lsn::Timeline;
use crate::types::time::Instant;

/// The kinds of background job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobKind {
    /// `initdb`, or the newest backup.
    Bootstrap,
    /// Creation of pgha's roles in a cluster that is not recorded yet.
    Prepare,
    /// Start of the postmaster.
    Start,
    /// Checkpoint, then a clean stop.
    Stop,
    /// Promotion.
    Promote,
    /// `pg_rewind`.
    Rewind,
    /// A clone.
    Clone,
    /// Copying of logical slots from the leader, while PostgreSQL is stopped.
    CopySlots,
    /// Replacement of the data directory with a restored copy.
    InstallCopy,
    /// `pg_upgrade`, or on a standby the linking of its files.
    Convert,
    /// The change to the data directory of another major version, or the removal of an unused one.
    ChangeVersion,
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
            Self::InstallCopy => "moving the restored copy into place",
            Self::Convert => "converting the data directory",
            Self::ChangeVersion => "changing the major version",
        })
    }
}

/// A running job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningJob {
    /// The kind of job.
    pub kind: JobKind,
    /// When it started.
    pub since: Instant,
    /// It may result in a server that accepts writes.
    pub writes: bool,
    /// It was canceled, but is blocked on disk I/O. It starts nothing more; with `writes`, it had already issued its
    /// command.
    #[serde(default)]
    pub abandoned: bool,
}

impl RunningJob {
    /// Whether it can no longer have any effect.
    pub fn is_spent(&self) -> bool {
        self.abandoned && !self.writes
    }
}

/// A finished job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedJob {
    /// The kind of job.
    pub kind: JobKind,
    /// Its result.
    pub outcome: Outcome,
}

/// The promotion of a restored copy. It is not a job, because the member must go on managing its own server meanwhile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyPromotion {
    /// The new timeline.
    pub timeline: Timeline,
    /// `None` while it is running.
    pub outcome: Option<Outcome>,
}

/// The result of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// It succeeded.
    Done,
    /// It failed.
    Failed(Failure),
    /// A stop left PostgreSQL running, because the pooler was not drained in time. The text names the transaction.
    Canceled(String),
}
