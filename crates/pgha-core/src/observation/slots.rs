//! Replication slots.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::types::lsn::Lsn;
use crate::types::name::SlotName;

/// The replication slots of a server.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Slots {
    /// Physical ones.
    pub physical: BTreeMap<SlotName, Slot>,
    /// Logical ones. A standby of Postgres 15 has none but those that its member has copied from a primary.
    pub logical: BTreeMap<SlotName, Slot>,
}

/// A replication slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Slot {
    /// Somebody streams through it.
    pub active: bool,
    /// It is of no use any more (its WAL is gone), or it holds up vacuum of a primary that knows nothing of its consumer.
    pub invalidated: bool,
    /// `confirmed_flush_lsn` of a logical one, `restart_lsn` of a physical one: what lies before is not needed any more.
    pub position: Lsn,
    /// A hash of a logical slot's database and plugin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<i32>,
}

impl Slots {
    /// Whether there is one of that name, of whatever kind.
    pub fn has(&self, name: &SlotName) -> bool {
        self.physical.contains_key(name) || self.logical.contains_key(name)
    }

    /// Physical ones that nobody streams through.
    pub fn idle(&self) -> impl Iterator<Item = &SlotName> {
        self.physical.iter().filter(|(_, slot)| !slot.active).map(|(name, _)| name)
    }
}

/// A slot that is there whoever leads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PermanentSlot {
    /// For a receiver of WAL.
    Physical,
    /// For a consumer of changes.
    Logical {
        /// The database whose changes they are.
        database: String,
        /// The output plugin.
        plugin: String,
    },
}
