//! The state of a member's restored copy, as `pgha-agent restore status` prints it.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::plan::Plan;
use super::refusal::Refusal;
use crate::types::lsn::{Lsn, Timeline};

/// Identifies a copy, so that a confirmation cannot apply to a later one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(transparent)]
pub struct CopyId(pub String);

impl fmt::Display for CopyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Why a copy exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Purpose {
    /// An operator asked for it, to read it or to make it the primary.
    Restore,
    /// A restore test. An operator's request cancels it.
    Test,
}

/// The steps of a copy, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// pgBackRest restores the backup, or is about to.
    Restoring,
    /// PostgreSQL replays WAL.
    Replaying,
    /// Paused at the target, and readable.
    Ready,
    /// It is leaving recovery.
    Promoting,
    /// Shut down cleanly on its new timeline.
    Promoted,
    /// It is replacing the member's data directory.
    Installing,
    /// It is the member's data directory; no copy is left.
    Installed,
    /// See [`CopyState::failure`]. Its files are removed, unless it is in place.
    Failed,
}

/// How much of the work is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Progress {
    /// Bytes of the backup that are restored.
    pub restored_bytes: u64,
    /// The size of the backup.
    pub backup_bytes: u64,
    /// Bytes of WAL that are replayed.
    pub replayed_bytes: u64,
    /// About how much WAL there is to replay.
    pub wal_bytes: u64,
}

impl Progress {
    /// Bytes restored and replayed.
    pub fn done(&self) -> u64 {
        self.restored_bytes.min(self.backup_bytes) + self.replayed_bytes.min(self.wal_bytes)
    }

    /// Bytes to restore and replay.
    pub fn total(&self) -> u64 {
        self.backup_bytes + self.wal_bytes
    }

    /// The time left at the speed so far; `None` until something is done.
    pub fn remaining(&self, elapsed: Duration) -> Option<Duration> {
        let millis = (elapsed.as_millis() * u128::from(self.total() - self.done())).checked_div(self.done().into())?;
        Some(Duration::from_millis(u64::try_from(millis).ok()?))
    }
}

/// The end of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// When it committed.
    pub time: Timestamp,
    /// Its transaction ID, if known.
    pub xid: Option<u64>,
}

/// How to connect to a copy, on its host and as the owner of the data directory. It has no TCP port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Connection {
    /// The value of `--host`.
    pub socket_dir: PathBuf,
    /// The value of `--port`.
    pub port: u16,
    /// The superuser.
    pub user: String,
}

/// A member's restored copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyState {
    /// Its identity.
    pub id: CopyId,
    /// Why it exists.
    pub purpose: Purpose,
    /// The plan; its route is the one in use.
    pub plan: Plan,
    /// The current step.
    pub phase: Phase,
    /// When it was requested.
    pub started: Timestamp,
    /// How much is done.
    pub progress: Progress,
    /// The end of the last replayed record. Once the copy is ready, later WAL is what a restore discards.
    pub replay_lsn: Option<Lsn>,
    /// The timeline of `replay_lsn` once the copy is ready, and the new timeline once it is promoted.
    pub timeline: Option<Timeline>,
    /// The last commit that the copy contains; `None` if there was none since the backup started.
    pub last_commit: Option<Commit>,
    /// The first commit that it does not contain, if the archive has one.
    pub first_discarded: Option<Commit>,
    /// How to connect while it is ready.
    pub connection: Connection,
    /// What the operator should know, such as a damaged backup that was skipped.
    pub warnings: Vec<String>,
    /// Why it failed.
    pub failure: Option<Refusal>,
    /// Whether a process is working on it or keeping it readable. If not, starting `pgha-restore.service` resumes it.
    pub is_running: bool,
}

impl CopyState {
    /// The only repository that replay may read. A test must not pass with the WAL of another one.
    pub fn tested_repository(&self) -> Option<u32> {
        (self.purpose == Purpose::Test).then_some(self.plan.route.backup.repository)
    }
}
