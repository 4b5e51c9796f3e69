//! What would make a promotion, a start or a client's connection fail, as found before one is needed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::types::name::NodeName;
use crate::wire::Unreachable;

/// The latest results of the agent's checks.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Obstacles {
    /// Why a promotion would fail.
    pub promotion: Option<String>,
    /// Why the running server could not be started again.
    pub start: Option<String>,
    /// The postmaster runs outside its systemd unit, and so without the environment that a standby needs.
    pub outside_unit: bool,
    /// Members whose running server cannot be connected to. Of this member, only the load balancers can tell that.
    pub unreachable: BTreeMap<NodeName, Unreachable>,
}

impl Obstacles {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
