//! The state of the kernel watchdog.

use serde::{Deserialize, Serialize};

/// The kernel watchdog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Watchdog {
    /// Disabled in the configuration.
    Off,
    /// There is none, or it cannot be used.
    Unusable,
    /// Can be armed.
    Ready,
    /// Armed: the host resets unless the agent sends keepalives.
    Armed,
}
