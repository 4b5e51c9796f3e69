//! The limits and usage of a running server's connections, WAL senders and replication slots.

use serde::{Deserialize, Serialize};

/// The limits and usage of a running server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Capacity {
    /// `superuser_reserved_connections`, plus `reserved_connections` if the server has it.
    pub reserved: u32,
    /// `max_wal_senders`.
    pub senders: u32,
    /// `max_replication_slots`.
    pub slots: u32,
    /// The number of existing slots, including temporary ones.
    pub slots_taken: u32,
    /// `max_connections`.
    #[serde(default)]
    pub connections: u32,
    /// Clients that are connected.
    #[serde(default)]
    pub clients: u32,
}

impl Capacity {
    /// How many more slots can be created.
    pub fn free_slots(&self) -> usize {
        usize::try_from(self.slots.saturating_sub(self.slots_taken)).unwrap_or(usize::MAX)
    }

    /// Whether another client would be refused, unless it is a superuser.
    pub fn is_full(&self) -> bool {
        self.connections > 0 && self.clients.saturating_add(self.reserved) >= self.connections
    }
}
