//! Section `[bootstrap]` of `agent.toml`: the initial settings of a new cluster.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::types::name::{SlotName, SystemId};
use crate::wire::{PermanentSlot, SynchronousMode};

/// Section `[bootstrap]`: the initial cluster settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Bootstrap {
    /// Where the first data comes from.
    #[serde(default)]
    pub origin: DataOrigin,
    /// The system identifier that the data must have. It is text, because TOML's integers are signed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_identifier: Option<String>,
    /// Commits wait for standbys: `true`, `false` or `"quorum"`.
    #[serde(default = "default_synchronous_mode")]
    pub synchronous_mode: SynchronousMode,
    /// Commits wait even if no standby is available.
    #[serde(default)]
    pub synchronous_mode_strict: bool,
    /// Strict mode is the installer's default for this cluster, and not an operator's choice.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub strict_by_default: bool,
    /// Standbys that a commit waits for.
    #[serde(default = "default_node_count")]
    pub synchronous_node_count: u32,
    /// The lag in bytes above which a standby is not promoted; applies only without synchronous mode.
    #[serde(default = "default_maximum_lag")]
    pub maximum_lag_on_failover: u64,
    /// A primary that cannot reach ZooKeeper keeps running while all members promise not to take over.
    #[serde(default = "default_failsafe_mode")]
    pub failsafe_mode: bool,
    /// PostgreSQL parameters for all members.
    #[serde(default)]
    pub parameters: BTreeMap<String, String>,
    /// Permanent replication slots.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub slots: BTreeMap<SlotName, PermanentSlot>,
}

impl Bootstrap {
    /// The value of `system_identifier`.
    pub fn system_id(&self) -> Option<SystemId> {
        self.system_identifier.as_ref()?.parse().ok().map(SystemId)
    }
}

/// Where a new cluster gets its data. That also sets its first mode; later changes of the mode are recorded in ZooKeeper.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DataOrigin {
    /// An existing data directory, else the newest backup, else `initdb`. The cluster has a primary.
    #[default]
    Own,
    /// A base backup of the source. The cluster is a standby cluster.
    Source,
    /// The data directory of a stopped primary, never a backup or `initdb`. The cluster has a primary.
    Existing,
}

impl Default for Bootstrap {
    fn default() -> Self {
        Self {
            origin: DataOrigin::Own,
            system_identifier: None,
            synchronous_mode: default_synchronous_mode(),
            synchronous_mode_strict: false,
            strict_by_default: false,
            synchronous_node_count: 1,
            maximum_lag_on_failover: default_maximum_lag(),
            failsafe_mode: default_failsafe_mode(),
            parameters: BTreeMap::new(),
            slots: BTreeMap::new(),
        }
    }
}

fn default_synchronous_mode() -> SynchronousMode {
    SynchronousMode::On
}

fn default_failsafe_mode() -> bool {
    true
}

fn default_node_count() -> u32 {
    1
}

/// 1 MiB, as in Patroni.
fn default_maximum_lag() -> u64 {
    1 << 20
}
