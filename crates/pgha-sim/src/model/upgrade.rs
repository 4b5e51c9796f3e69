//! A model of a major upgrade: its attempts, and which version the archive belongs to.

use std::collections::BTreeMap;

use pgha_core::types::name::SystemId;

use super::archive::Archive;
use super::postgres::Data;
use super::wal::{BranchId, Position};

/// One attempt to upgrade.
#[derive(Debug, Clone, Copy)]
pub struct Attempt {
    /// The old cluster.
    pub from: SystemId,
    /// The first timeline of the new one.
    pub branch: BranchId,
    /// The end of the old primary's WAL when `pg_upgrade` began.
    pub origin: Option<Position>,
    /// An operator has given up the commits on the new version.
    pub is_given_up: bool,
}

/// All upgrades of a history.
#[derive(Debug, Default)]
pub struct Upgrades {
    /// By the new system identifier.
    pub attempts: BTreeMap<SystemId, Attempt>,
    /// The system identifier that ZooKeeper had last.
    pub current: Option<SystemId>,
    /// The cluster that the archive belongs to, from the first attempt on.
    pub archived: Option<SystemId>,
    /// The archives of the others.
    pub other_archives: BTreeMap<SystemId, Archive>,
    /// The end of the last shutdown checkpoint.
    pub shutdown: Option<Position>,
}

impl Upgrades {
    /// Whether this cluster has the new version.
    pub fn is_new(&self, system: SystemId) -> bool {
        self.attempts.contains_key(&system)
    }

    /// Whether a server on this data neither writes to the archive nor reads from it.
    pub fn suspends_archive(&self, data: &Data) -> bool {
        self.archived.is_some_and(|archived| archived != data.system)
    }

    /// The last restartpoint of a standby that shuts down is at the last checkpoint that it has replayed.
    pub fn restartpoint(&self, data: &mut Data) {
        let Some(end) = self.shutdown else { return };
        let has_replayed = data.at.branch == end.branch && data.at.lsn >= end.lsn;
        data.checkpoint = data.checkpoint.min(data.at.lsn - 1).max(if has_replayed { end.lsn - 1 } else { 0 });
    }
}
