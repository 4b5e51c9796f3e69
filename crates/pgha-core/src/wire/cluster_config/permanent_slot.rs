//! An entry of the cluster setting `slots`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A replication slot that survives a failover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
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

impl PermanentSlot {
    /// Its entry in the `config` znode, in Patroni's format.
    pub fn entry(&self) -> Value {
        match self {
            Self::Physical => json!({"type": "physical"}),
            Self::Logical { database, plugin } => json!({"type": "logical", "database": database, "plugin": plugin}),
        }
    }
}
