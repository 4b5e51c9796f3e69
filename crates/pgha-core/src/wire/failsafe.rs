//! Znode `failsafe`: the members that a primary must reach while ZooKeeper is unreachable.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::codec::document;
use super::member::host_and_port;
use crate::types::name::NodeName;

/// The members that may lead in failsafe mode: written by leaders only, under their epoch.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FailsafeRecord {
    /// With the addresses of their agents. Where it is not empty, nobody else may lead.
    pub members: BTreeMap<NodeName, String>,
}

impl FailsafeRecord {
    /// Host and port of a member's agent.
    pub fn address(&self, name: &NodeName) -> Option<(String, u16)> {
        host_and_port(self.members.get(name)?, 80)
    }
}

document!(FailsafeRecord, "znode `failsafe`", "a JSON object with a member's name and URL per entry");
