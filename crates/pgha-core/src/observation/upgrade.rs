//! A member's own part in a major upgrade.

use serde::{Deserialize, Serialize};

use crate::types::name::SystemId;

/// How far this member has come. It is stored durably before and after each step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpgradeStage {
    /// The member runs the old version, and its data is unchanged.
    Staged,
    /// The new data directory is incomplete. The old one is observed as unusable.
    Converting,
    /// The new data directory is complete and has not been started. The old one is observed as unusable.
    Converted,
    /// The member runs the new version, and `pg_hba.conf` admits no clients. The old data is void.
    Closed,
    /// The member runs the new version like any other.
    Open,
}

impl UpgradeStage {
    /// Whether the agent manages the new data directory.
    pub fn runs_new(self) -> bool {
        matches!(self, Self::Closed | Self::Open)
    }

    /// Whether neither data directory may be started.
    pub fn is_between(self) -> bool {
        matches!(self, Self::Converting | Self::Converted)
    }
}

/// What the new primary needs before clients connect: logical slots and planner statistics. It is not a job, because the leader
/// must add its synchronous standby meanwhile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WarmUp {
    /// It has not ended yet.
    Running,
    /// It succeeded.
    Done,
    /// It failed with this error.
    Failed(String),
}

/// The upgrade that is staged on this member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalUpgrade {
    /// The old cluster.
    pub from: SystemId,
    /// The new cluster.
    pub to: SystemId,
    /// The stored stage.
    pub stage: UpgradeStage,
    /// `None` until this agent process is ordered to, and again once the server is no running primary.
    pub warm_up: Option<WarmUp>,
}
