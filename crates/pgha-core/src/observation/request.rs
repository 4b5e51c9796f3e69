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
    /// Restart PostgreSQL.
    Restart,
}
