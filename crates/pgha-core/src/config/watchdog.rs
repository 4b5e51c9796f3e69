//! Section `[watchdog]` of `agent.toml`: the kernel watchdog that resets a hung primary.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// Section `[watchdog]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Watchdog {
    /// Whether a primary needs a watchdog.
    #[serde(default)]
    pub mode: WatchdogMode,
    /// The watchdog's device file.
    #[serde(default = "default_watchdog_device")]
    pub device: PathBuf,
}

impl Default for Watchdog {
    fn default() -> Self {
        Self { mode: WatchdogMode::default(), device: default_watchdog_device() }
    }
}

/// Whether a primary needs the kernel watchdog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum WatchdogMode {
    /// Never opened.
    Off,
    /// Armed if it works; otherwise the agent logs a warning.
    #[default]
    Automatic,
    /// A member without a working watchdog is never promoted.
    Required,
}

fn default_watchdog_device() -> PathBuf {
    "/dev/watchdog".into()
}
