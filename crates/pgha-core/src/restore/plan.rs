//! How a request will be restored: from which backup, along which timeline, and with how much disk space.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::catalog::Backup;
use super::target::Request;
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
}

impl Route {
    /// Whether a search along this route covers all WAL of `other`.
    pub fn covers(&self, other: &Self) -> bool {
        self.wal_end == other.wal_end && self.backup.stop_lsn <= other.backup.stop_lsn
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
        self.route.timeline == self.current_timeline && !self.route.ends_at_gap
    }
}
