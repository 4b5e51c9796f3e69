//! The replication slots of the local server.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::types::lsn::Lsn;
use crate::types::name::SlotName;

/// The replication slots of a server.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Slots {
    /// Physical slots.
    pub physical: BTreeMap<SlotName, Slot>,
    /// Logical slots. A PostgreSQL 15 standby has only those that its agent has copied from a primary.
    pub logical: BTreeMap<SlotName, Slot>,
}

/// A replication slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Slot {
    /// A client is streaming from it.
    pub active: bool,
    /// Its WAL has been removed, or it holds back vacuum on a primary that does not know its consumer.
    pub invalidated: bool,
    /// `confirmed_flush_lsn` of a logical slot, `restart_lsn` of a physical one. Earlier WAL is no longer needed.
    pub position: Lsn,
    /// A hash of a logical slot's database and plugin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<i32>,
}

impl Slots {
    /// Whether a slot of either kind has this name.
    pub fn has(&self, name: &SlotName) -> bool {
        self.physical.contains_key(name) || self.logical.contains_key(name)
    }

    /// Inactive physical slots.
    pub fn idle(&self) -> impl Iterator<Item = &SlotName> {
        self.physical.iter().filter(|(_, slot)| !slot.active).map(|(name, _)| name)
    }
}
