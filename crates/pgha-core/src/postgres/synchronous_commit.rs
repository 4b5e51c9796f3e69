//! The levels of the parameter `synchronous_commit`.

use serde::{Deserialize, Serialize};

/// `synchronous_commit`: what has to happen to a commit before it is acknowledged; the most last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SynchronousCommit {
    /// Nothing.
    Off,
    /// It is on the primary's disk. Commits do not wait for standbys.
    Local,
    /// Standbys have handed it to their operating system.
    RemoteWrite,
    /// It is on the disks of standbys.
    #[default]
    On,
    /// Standbys have replayed it.
    RemoteApply,
}

impl SynchronousCommit {
    /// Commits wait for standbys, where any are named.
    pub fn waits(self) -> bool {
        !matches!(self, Self::Off | Self::Local)
    }

    /// Reads the setting, in each of the forms that Postgres takes.
    pub fn parse(text: &str) -> Option<Self> {
        Some(match text.to_ascii_lowercase().as_str() {
            "off" | "false" | "no" | "0" => Self::Off,
            "local" => Self::Local,
            "remote_write" => Self::RemoteWrite,
            "on" | "true" | "yes" | "1" => Self::On,
            "remote_apply" => Self::RemoteApply,
            _ => return None,
        })
    }
}
