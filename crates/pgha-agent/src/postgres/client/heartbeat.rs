//! The heartbeat: the state of a running PostgreSQL, which the HA loop queries in every iteration.

use std::collections::BTreeMap;

use pgha_core::observation::{Capacity, Primary, Standby};
use pgha_core::types::lsn::Timeline;
use pgha_core::types::name::{SlotName, SystemId};

/// The result of one heartbeat.
#[derive(Debug, Clone)]
pub(crate) struct Heartbeat {
    pub(crate) system_id: SystemId,
    pub(crate) timeline: Timeline,
    pub(crate) role: ServerRole,
    pub(crate) started: String,
    /// When the server last loaded its configuration.
    pub(crate) loaded: String,
    pub(crate) version: u32,
    pub(crate) pending_restart: bool,
    /// The current revision of the server library is loaded.
    pub(crate) has_library: bool,
    /// The running values of the settings that a standby must have at least as high as its primary.
    pub(crate) capacity: BTreeMap<String, u64>,
    /// Settings that are watched, or that `ALTER SYSTEM` has set.
    pub(crate) settings: Vec<Setting>,
    pub(crate) archiver: Archiver,
    pub(crate) places: Capacity,
    /// Rows of `pg_stat_replication`, for `GET /patroni`. They have role OIDs instead of names, because `pg_authid` may
    /// be locked.
    pub(crate) replication: Vec<pgha_core::wire::rest::Replication>,
    /// The walsenders of clients that use the `application_name` of a member.
    pub(crate) impostors: Vec<i32>,
    /// Further details of each slot, on which no decision depends.
    pub(crate) slot_details: BTreeMap<SlotName, SlotDetails>,
    /// A checkpoint waits for the walsender of a slot that it invalidates.
    pub(crate) invalidation_waits: bool,
    pub(crate) slot_sync_worker: Option<SlotSyncWorker>,
    /// When pgBackRest queried this standby's restartpoint, if that is its last query.
    pub(crate) backup_polled: Option<String>,
}

/// The process that synchronizes failover slots to a standby.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SlotSyncWorker {
    pub(crate) pid: i32,
    /// A slot is still temporary, because the primary's slot has not caught up with it.
    pub(crate) is_retrying: bool,
}

/// More columns of `pg_replication_slots`.
#[derive(Debug, Clone)]
pub(crate) struct SlotDetails {
    pub(crate) plugin: Option<String>,
    /// `safe_wal_size`; `None` without a limit, and for an invalidated slot.
    pub(crate) safe_bytes: Option<i64>,
    /// It retains more than half of `max_slot_wal_keep_size`.
    pub(crate) at_risk: bool,
}

/// A row of `pg_settings`.
#[derive(Debug, Clone)]
pub(crate) struct Setting {
    pub(crate) name: String,
    /// The value for new sessions.
    pub(crate) value: String,
    pub(crate) source: String,
    pub(crate) file: Option<String>,
    /// A change needs a restart.
    pub(crate) at_start: bool,
}

/// A primary's `pg_stat_archiver`, in Unix time; 0 means never.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Archiver {
    /// When a segment was last archived.
    pub(crate) archived: u64,
    /// When archiving last failed.
    pub(crate) failed: u64,
}

/// The part of the heartbeat that depends on the server's role.
#[derive(Debug, Clone)]
pub(crate) enum ServerRole {
    Primary(Primary),
    Standby {
        /// Its `upstream` is filled in later, by comparing `conninfo` with the members' znodes.
        standby: Standby,
        conninfo: String,
        replayed_at: Option<String>,
        /// Recovery is waiting for `restore_command`.
        fetches: bool,
    },
}

impl ServerRole {
    /// Patroni's name for the role.
    pub(crate) fn word(&self) -> &'static str {
        match self {
            Self::Primary(_) => "primary",
            Self::Standby { .. } => "replica",
        }
    }
}
