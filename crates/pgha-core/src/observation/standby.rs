//! The state of a running standby: its upstream, received WAL and replay.

use serde::{Deserialize, Serialize};

use super::slots::Slots;
use crate::types::lsn::Lsn;
use crate::types::upstream::Upstream;

/// A running standby.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standby {
    /// End of the WAL received and flushed.
    pub received: Lsn,
    /// End of the WAL replayed.
    pub replayed: Lsn,
    /// What it has received and replayed is all the WAL that it has. Not so while it replays what it had before it was
    /// started: `received` is nothing then.
    pub complete: bool,
    /// The walreceiver is connected.
    pub streaming: bool,
    /// The server that it is configured to stream from.
    pub upstream: Option<Upstream>,
    /// Whether it may get WAL from anybody.
    #[serde(default)]
    pub attachment: Attachment,
    /// Its replication slots.
    pub slots: Slots,
    /// It has come onto a timeline that its control file does not show yet.
    pub checkpoint_pending: bool,
    /// The replay is paused.
    pub paused: bool,
    /// Why, where it is not that somebody has asked for it.
    #[serde(default)]
    pub shortage: Option<Shortage>,
    /// Replay waits for `recovery_min_apply_delay`. A lost stream is not reconnected until the local WAL is replayed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delayed: bool,
    /// Its `synchronous_standby_names` is not empty, so that commits would wait after a promotion.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_sync_names: bool,
    /// Why it cannot be queried. Its slots are unknown then, and `replayed` may be too low.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed: Option<Closed>,
}

/// Why a consistent standby cannot be queried. Only WAL from a primary or a promotion ends that, so such a standby must be able to
/// take over. It is observed through its processes and files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Closed {
    /// It accepts no connections until it knows all running transactions (`STANDBY_SNAPSHOT_PENDING`).
    SnapshotPending,
    /// It has replayed an `ACCESS EXCLUSIVE` lock on a system catalog that logins or the agent's queries need.
    CatalogLock,
}

impl std::fmt::Display for Closed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::SnapshotPending => "an open or prepared transaction on the primary has more than 64 subtransactions",
            Self::CatalogLock => "a transaction on the primary has locked a system catalog",
        })
    }
}

/// Parameters that must be at least as high on a standby as on its primary; otherwise its replay pauses
/// (`CheckRequiredParameterValues`).
pub const STANDBY_MINIMUMS: [&str; 5] = [
    "max_connections",
    "max_locks_per_transaction",
    "max_prepared_transactions",
    "max_wal_senders",
    "max_worker_processes",
];

/// A setting of which a standby has less than the primary that wrote its WAL.
///
/// Such a standby pauses its replay, and cannot be promoted (`RecoveryRequiresIntParameter`, Postgres 14 and later), until it
/// is started with as much.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shortage {
    /// Its name.
    pub setting: String,
    /// What the standby runs with.
    pub has: u64,
    /// What the primary ran with.
    pub needs: u64,
}

impl std::fmt::Display for Shortage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} is {} here and {} on the primary", self.setting, self.has, self.needs)
    }
}

/// Whether a standby may get WAL from anybody.
///
/// Only the startup process starts walreceivers, by its own copy of `primary_conninfo`. It takes the setting when it waits
/// for WAL, but not while it runs `restore_command` (`WaitForWALToBecomeAvailable`, Postgres 15); a query shows its own copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Attachment {
    /// `primary_conninfo` names somebody, or a walreceiver is there.
    #[default]
    Attached,
    /// Neither is the case, but the startup process is at work: it may not know yet.
    Detaching,
    /// `primary_conninfo` names nobody, and the startup process cannot see that: it waits for a client session (a recovery
    /// conflict). A walreceiver that is there stays.
    Blocked,
    /// Neither is the case, and the startup process waits for WAL.
    Detached,
}

impl Standby {
    /// All the WAL that it could be promoted with.
    pub fn position(&self) -> Lsn {
        self.received.max(self.replayed)
    }
}
