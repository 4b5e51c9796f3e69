//! Section `[zookeeper]` of `agent.toml`: how to connect to the ensemble.

use serde::{Deserialize, Serialize};

use super::tls::Tls;

/// Section `[zookeeper]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ZooKeeper {
    /// `host:port` of each server of the ensemble.
    pub hosts: Vec<String>,
    /// TLS for ZooKeeper. With `required`, only clients whose certificate has the same subject can access the znodes.
    #[serde(default)]
    pub tls: Option<Tls>,
}
