//! A member's file `upgrade.json`, and the body of `GET /pgha/upgrade`.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::observation::UpgradeStage;
use crate::wire::codec::document;
use crate::wire::{Identity, UpgradeRecord};

/// The programs and data of one major version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Installation {
    /// Its version and system identifier.
    pub identity: Identity,
    /// As `postgres.bin_dir` in `agent.toml`.
    pub bin_dir: PathBuf,
    /// As `postgres.data_dir`, so it may be a symbolic link or a mount point.
    pub data_dir: PathBuf,
}

/// The upgrade that is staged on a member. While it exists, it overrides the version and directories of `agent.toml`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeState {
    /// The old version.
    pub from: Installation,
    /// The new version.
    pub to: Installation,
    /// How far this member has come.
    pub stage: UpgradeStage,
}

impl UpgradeState {
    /// The version that the agent manages.
    pub fn active(&self) -> &Installation {
        if self.stage.runs_new() { &self.to } else { &self.from }
    }
}

/// The body of `GET /pgha/upgrade`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeStatus {
    /// The cluster's current or most recent upgrade.
    pub record: Option<UpgradeRecord>,
    /// This member's part.
    pub member: Option<UpgradeState>,
}

document!(UpgradeStatus, "the upgrade status", "a JSON object with `record` and `member`");
