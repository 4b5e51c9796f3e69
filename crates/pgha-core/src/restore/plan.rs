//! How a request will be restored: from which backup, along which timeline, and with how much disk space.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::catalog::Backup;
use super::refusal::{Cause, Refusal};
use super::target::Request;
use crate::postgres::version::PgVersion;
use crate::types::lsn::{Lsn, Timeline};

/// A backup and the WAL to replay after it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The backup to restore.
    pub backup: Backup,
    /// The timeline that recovery follows.
    pub timeline: Timeline,
    /// About how much WAL is replayed.
    pub wal_bytes: u64,
    /// The end of the unbroken WAL after the backup.
    pub wal_end: Lsn,
    /// Whether the archive has more WAL after a gap at `wal_end`.
    pub ends_at_gap: bool,
    /// The backup's major version, if the cluster has been upgraded or reverted since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_version: Option<PgVersion>,
}

impl Route {
    /// Whether a search along this route covers all WAL of `other`.
    pub fn covers(&self, other: &Self) -> bool {
        (self.earlier_version, self.wal_end) == (other.earlier_version, other.wal_end)
            && self.backup.stop_lsn <= other.backup.stop_lsn
    }

    /// Refuses a route whose result cannot become the cluster's data.
    pub fn require_current_version(&self) -> Result<(), Refusal> {
        let Some(version) = self.earlier_version else { return Ok(()) };
        let message = format!(
            "the cluster had PostgreSQL {version} at the target, and cannot be restored across a major upgrade. Use --copy or \
             --table to get data back, or create a new cluster from an inventory with [clone] and `postgres = {version}`"
        );
        Err(Refusal::new(Cause::BeforeWindow, message))
    }
}

/// A restore that can be done.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// What was asked for.
    pub request: Request,
    /// The route that is tried first.
    pub route: Route,
    /// Other backups, for when that one is damaged or ends after a target whose position is unknown.
    pub fallbacks: Vec<Route>,
    /// The timeline that the cluster is on.
    pub current_timeline: Timeline,
    /// The data directory of the copy.
    pub directory: PathBuf,
    /// The disk space that the copy needs.
    pub needed_bytes: u64,
    /// The disk space that it may use.
    pub available_bytes: u64,
}

impl Plan {
    /// Whether the WAL that the primary archives next continues the route.
    pub fn reaches_primary(&self) -> bool {
        self.is_on_current_timeline() && !self.route.ends_at_gap
    }

    /// Whether the route follows the timeline that the cluster is on.
    pub fn is_on_current_timeline(&self) -> bool {
        self.route.earlier_version.is_none() && self.route.timeline == self.current_timeline
    }
}
