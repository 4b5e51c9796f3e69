//! The replication slots of the local server.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::types::lsn::Lsn;
use crate::types::name::SlotName;

/// The replication slots of a server.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Slots {
    /// Physical slots.
    pub physical: BTreeMap<SlotName, Slot>,
    /// Logical slots, except temporary ones. A standby's are its agent's copies, or synchronized by PostgreSQL.
    pub logical: BTreeMap<SlotName, Slot>,
    /// `sync_replication_slots`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub sync_enabled: bool,
    /// `synchronized_standby_slots`: consumers of failover slots get only WAL that all of these slots have confirmed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub awaited: BTreeSet<SlotName>,
    /// The declared logical slots that this primary's agent has tried with success, and has not attempted to create since.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub creatable: BTreeSet<SlotName>,
}

/// A replication slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Slot {
    /// A client is streaming from it.
    pub active: bool,
    /// WAL or catalog rows that it needs have been removed, or it holds back vacuum on a primary that does not know its consumer.
    pub invalidated: bool,
    /// `confirmed_flush_lsn` of a logical slot, `restart_lsn` of a physical one. Earlier WAL is no longer needed.
    pub position: Lsn,
    /// A hash of a logical slot's database and plugin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<i32>,
    /// It is a failover slot, which PostgreSQL can synchronize to standbys.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failover: bool,
    /// On a standby, only the slot sync worker can advance or drop it. It means nothing on a primary.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub synced: bool,
    /// A standby's copy lacks its [snapshot](crate::postgres::slot_files), and the agent has failed to get it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub incomplete: bool,
}

impl Slots {
    /// Whether a slot of either kind has this name.
    pub fn has(&self, name: &SlotName) -> bool {
        self.physical.contains_key(name) || self.logical.contains_key(name)
    }

    /// The failover slots that can be synchronized: they are neither invalidated nor still being created.
    pub fn failover(&self) -> impl Iterator<Item = &SlotName> {
        let is_usable = |slot: &Slot| slot.failover && !slot.invalidated && slot.position != Lsn::INVALID;
        self.logical.iter().filter(move |(_, slot)| is_usable(slot)).map(|(name, _)| name)
    }

    /// Inactive physical slots.
    pub fn idle(&self) -> impl Iterator<Item = &SlotName> {
        self.physical.iter().filter(|(_, slot)| !slot.active).map(|(name, _)| name)
    }
}
