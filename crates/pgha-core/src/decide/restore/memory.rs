//! The state that the rules for a restore keep between loop iterations.

use serde::{Deserialize, Serialize};

use crate::types::lsn::Timeline;
use crate::types::name::Epoch;

/// The part of the agent's memory that the rules for a restore use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoreMemory {
    /// The epoch in which this member tried to take the leader lock for its copy, without the checks of an election.
    pub lock_for_copy: Option<Epoch>,
    /// The timeline of the last restore since which PostgreSQL has been seen stopped.
    pub stopped_for: Option<Timeline>,
    /// The stopped data directory is from before the last restore.
    pub abandoned: bool,
}

impl RestoreMemory {
    /// Whether this agent has seen no restore.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
