//! What the repositories can restore: the backups, and the recovery window of each timeline.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::postgres::version::PgVersion;
use crate::types::lsn::{Lsn, Timeline};

/// The contents of all repositories.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Catalog {
    /// Each repository on its own.
    pub repositories: Vec<Repository>,
    /// What the repositories can restore together, oldest first. The last window is the current timeline's.
    pub windows: Vec<Window>,
    /// Archived timelines that were never part of the cluster's history.
    pub stray_timelines: Vec<Timeline>,
    /// The major versions that the cluster had before, newest first, as long as they have backups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_versions: Vec<EarlierVersion>,
}

/// What a side copy or a clone can restore from before a major upgrade, or from before its revert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct EarlierVersion {
    /// The major version.
    pub version: PgVersion,
    /// Its backups in all repositories, oldest first.
    pub backups: Vec<Backup>,
    /// Its recovery windows, whose timelines are unrelated to those of other versions.
    pub windows: Vec<Window>,
}

/// One pgBackRest repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Repository {
    /// The N of pgBackRest's `repoN` options.
    pub number: u32,
    /// Why it cannot be read.
    pub error: Option<String>,
    /// Oldest first.
    pub backups: Vec<Backup>,
    /// What it can restore alone.
    pub windows: Vec<Window>,
}

/// The type of a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum BackupKind {
    /// All files.
    Full,
    /// The changes since the last full backup.
    Diff,
    /// The changes since the last backup.
    Incr,
}

impl BackupKind {
    /// The value of pgBackRest's option `--type`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Diff => "diff",
            Self::Incr => "incr",
        }
    }
}

/// A complete backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Backup {
    /// Its name in the repository.
    pub label: String,
    /// The number of its repository.
    pub repository: u32,
    /// Its type.
    pub kind: BackupKind,
    /// The timeline on which it started.
    pub timeline: Timeline,
    /// When it started.
    pub started: Timestamp,
    /// When it ended, rounded down to a second.
    pub ended: Timestamp,
    /// Where its replay starts.
    pub start_lsn: Lsn,
    /// Where it becomes consistent.
    pub stop_lsn: Lsn,
    /// The size of the restored data.
    pub database_bytes: u64,
    /// The space that it adds to the repository.
    pub stored_bytes: u64,
    /// pgBackRest found pages with wrong checksums while it took the backup.
    pub has_page_errors: bool,
}

/// The recovery window of one branch of the cluster's history. Failovers continue a branch; a restore starts a new one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Window {
    /// The last timeline of the branch.
    pub timeline: Timeline,
    /// The timelines that lead to it, oldest first.
    pub ancestors: Vec<Timeline>,
    /// When a restore made it the cluster's history.
    pub since: Option<Timestamp>,
    /// When a restore replaced it; `None` for the current branch.
    pub abandoned: Option<Timestamp>,
    /// What can be restored, oldest first.
    pub spans: Vec<Span>,
    /// The WAL that is missing after the oldest backup.
    pub gaps: Vec<Gap>,
}

/// A backup and the unbroken WAL that follows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Span {
    /// The earliest target time.
    pub from: Timestamp,
    /// When the last segment was archived.
    pub to: Timestamp,
    /// The earliest target position.
    pub from_lsn: Lsn,
    /// The end of the last segment.
    pub to_lsn: Lsn,
}

/// Consecutive WAL segments that are not in the archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Gap {
    /// The file name of the first one.
    pub first: String,
    /// The file name of the last one.
    pub last: String,
}
