//! Znode `pgha/upgrade`, and the body of `POST /pgha/upgrade`: a major upgrade and its progress.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::codec::document;
use super::history::History;
use super::restore::RestoreRecord;
use super::timelines::Timelines;
use crate::postgres::version::PgVersion;
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::{Epoch, NodeName, SystemId};
use crate::types::time::Millis;

/// What a major upgrade changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The major version.
    pub version: PgVersion,
    /// Each attempt runs `initdb`, so the new identifier also names the attempt.
    pub system_id: SystemId,
}

/// The members of an upgrade. Those that it does not name are recloned afterwards.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradePlan {
    /// The old cluster.
    pub from: Identity,
    /// The new cluster.
    pub to: Identity,
    /// The member that runs `pg_upgrade`.
    pub primary: NodeName,
    /// The standbys that link their own files.
    pub standbys: BTreeSet<NodeName>,
    /// The standby that keeps the old version.
    pub reserve: Option<NodeName>,
    /// The limit for each of the phases `converting`, `linking` and `starting`.
    pub time_limit: Millis,
    /// A long pooled transaction is interrupted, and does not cancel the upgrade.
    #[serde(default)]
    pub force: bool,
}

/// The body of `POST /pgha/upgrade`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum UpgradeRequest {
    /// Start an upgrade that is staged on the members.
    Begin(UpgradePlan),
    /// Keep the old version if the new one is not recorded yet, or withdraw [`Self::Revert`].
    Cancel,
    /// Promote the reserve standby. That discards all commits on the new version.
    Revert,
    /// Give up the reserve standby.
    Finish,
}

document!(UpgradeRequest, "the upgrade request", "a JSON object with `action`");

/// The steps of an upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpgradePhase {
    /// The primary serves while the standbys catch up.
    Requested,
    /// It drains the poolers and shuts down.
    Stopping,
    /// It runs `pg_upgrade`, and the standbys stop at its shutdown checkpoint.
    Converting,
    /// The standbys link their files and fetch the others.
    Linking,
    /// The new version is the cluster's, and admits no clients yet.
    Starting,
    /// It serves clients, and the reserve standby is kept.
    Released,
    /// The reserve standby is given up.
    Finished,
    /// The new version has never started.
    Canceled,
    /// The new primary stops, and the reserve standby takes the leader lock.
    Reverting,
    /// The old version is the cluster's again.
    Reverted,
}

impl UpgradePhase {
    /// Whether every member can still return to its old data.
    pub fn is_cancelable(self) -> bool {
        matches!(self, Self::Requested | Self::Stopping | Self::Converting | Self::Linking)
    }

    /// Whether the upgrade has ended, one way or the other.
    pub fn is_over(self) -> bool {
        matches!(self, Self::Finished | Self::Canceled | Self::Reverted)
    }
}

impl fmt::Display for UpgradePhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Requested => "waiting for the standbys to catch up",
            Self::Stopping => "stopping the primary",
            Self::Converting => "running pg_upgrade",
            Self::Linking => "upgrading the standbys",
            Self::Starting => "starting the new version",
            Self::Released => "serving on the new version",
            Self::Finished => "finished",
            Self::Canceled => "canceled",
            Self::Reverting => "returning to the reserve standby",
            Self::Reverted => "reverted",
        })
    }
}

/// The old primary's shutdown checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalCheckpoint {
    /// Its timeline.
    pub timeline: Timeline,
    /// The start of its record.
    pub lsn: Lsn,
}

/// The znodes that describe the old cluster, for a revert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerRecords {
    /// `history`.
    pub history: History,
    /// `pgha/timelines`.
    pub timelines: Option<Timelines>,
    /// `pgha/restore`.
    pub restore: Option<RestoreRecord>,
}

/// The current or most recent major upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeRecord {
    /// The request.
    pub plan: UpgradePlan,
    /// The current step.
    pub phase: UpgradePhase,
    /// The epoch in which the old primary stopped.
    pub epoch: Option<Epoch>,
    /// Where it stopped.
    pub checkpoint: Option<FinalCheckpoint>,
    /// The standbys that are linked, and the reserve standby once it has replayed the checkpoint.
    pub ready: BTreeSet<NodeName>,
    /// The standbys that are recloned instead, and why.
    pub failed: BTreeMap<NodeName, String>,
    /// Clients may have written to the new version.
    pub released: bool,
    /// The reserve standby is asked to take over.
    pub revert: bool,
    /// Why it was canceled or reverted, or what clients were released without.
    pub why: Option<String>,
    /// Present from `starting` on, while a revert is possible.
    pub former: Option<FormerRecords>,
}

document!(UpgradeRecord, "znode `pgha/upgrade`", "a JSON object with `plan` and `phase`");

impl UpgradeRecord {
    /// The record of a new request.
    pub fn requested(plan: UpgradePlan) -> Self {
        Self {
            plan,
            phase: UpgradePhase::Requested,
            epoch: None,
            checkpoint: None,
            ready: BTreeSet::new(),
            failed: BTreeMap::new(),
            released: false,
            revert: false,
            why: None,
            former: None,
        }
    }

    /// The cluster's version and system identifier.
    pub fn current(&self) -> Identity {
        let is_old =
            self.phase.is_cancelable() || matches!(self.phase, UpgradePhase::Canceled | UpgradePhase::Reverted);
        if is_old { self.plan.from } else { self.plan.to }
    }

    /// The standbys that have the new version's data without a clone.
    pub fn linked(&self) -> impl Iterator<Item = &NodeName> {
        self.plan.standbys.intersection(&self.ready)
    }

    /// The same upgrade in another phase.
    #[must_use]
    pub fn in_phase(&self, phase: UpgradePhase) -> Self {
        let former = self.former.clone().filter(|_| !phase.is_over());
        Self {
            phase,
            former,
            released: self.released || phase == UpgradePhase::Released,
            revert: false,
            ..self.clone()
        }
    }

    /// The same with a cause.
    #[must_use]
    pub fn because(self, why: impl Into<String>) -> Self {
        Self { why: Some(why.into()), ..self }
    }
}
