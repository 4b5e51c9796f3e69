//! Section `[quarantine]` of `agent.toml`: how much diverged WAL a member keeps.

use serde::{Deserialize, Serialize};

/// Section `[quarantine]`: diverged WAL that this member saved under `state_dir`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Quarantine {
    /// Above this size the oldest saved WAL that has no commit is deleted.
    #[serde(default = "default_quarantine")]
    pub max_bytes: u64,
}

impl Default for Quarantine {
    fn default() -> Self {
        Self { max_bytes: default_quarantine() }
    }
}

/// As much WAL as a slot may retain.
fn default_quarantine() -> u64 {
    4 << 30
}
