//! Availability and latency of the ZooKeeper servers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::types::time::Millis;

/// The ZooKeeper servers, as this member sees them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Ensemble {
    /// Whether the server at each address is available. One that was not checked yet counts as available.
    pub servers: BTreeMap<String, bool>,
    /// The longest response time in the last minute.
    pub slowest: Millis,
}
