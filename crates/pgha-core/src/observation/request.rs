//! Pending requests to shut down, reinitialize or restart this member.

use serde::{Deserialize, Serialize};

/// A request to this member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Stop the agent and PostgreSQL.
    Shutdown,
    /// Discard the data directory and clone it again.
    Reinitialize,
    /// Restart PostgreSQL, unless that would interrupt a transaction through the pooler.
    Restart,
    /// Restart PostgreSQL, even if a transaction through the pooler outlasts the drain.
    ForcedRestart,
}

impl Request {
    /// The request for a restart, forced or not.
    pub fn restart(force: bool) -> Self {
        if force { Self::ForcedRestart } else { Self::Restart }
    }

    /// Whether it requests a restart, forced or not.
    pub fn is_restart(self) -> bool {
        matches!(self, Self::Restart | Self::ForcedRestart)
    }
}
