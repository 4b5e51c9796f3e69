//! An entry of the cluster setting `slots`.

use serde::{Deserialize, Serialize};

/// A replication slot that survives a failover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PermanentSlot {
    /// A physical slot, for a WAL receiver.
    Physical,
    /// A logical slot, for a consumer of changes.
    Logical {
        /// The database whose changes it decodes.
        database: String,
        /// The output plugin.
        plugin: String,
    },
}
