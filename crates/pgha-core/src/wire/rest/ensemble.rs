//! The state of the ZooKeeper servers in `GET /pgha`.

use serde::{Deserialize, Serialize};

/// How ZooKeeper is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct EnsembleView {
    /// Its servers, in the order of the configuration.
    pub servers: Vec<ServerView>,
    /// How long the slowest of the answers of the last minute took, in milliseconds.
    pub slowest_ms: u64,
    /// How long a renewal may take, each time, before a lease ends.
    pub margin_ms: u64,
}

/// One server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ServerView {
    /// Its `host:port`.
    pub address: String,
    /// How it is.
    pub state: ServerHealth,
    /// `leader`, `follower`, `observer` or `standalone`, where it serves and says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
    /// How long it took to say how it is, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency_ms: Option<u64>,
    /// The member's session is on it.
    #[serde(default)]
    pub connected: bool,
    /// Why it cannot be reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// How a server is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ServerHealth {
    /// It serves.
    Serving,
    /// It answers, and has no leader.
    Idle,
    /// It does not answer.
    Unreachable,
    /// Nobody has asked it yet.
    #[serde(other)]
    Unknown,
}
