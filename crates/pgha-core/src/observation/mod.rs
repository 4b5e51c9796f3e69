//! Everything a decision may depend on, gathered by the agent at one moment.

mod capacity;
mod cluster;
mod data_dir;
mod history;
mod job;
mod lineage;
mod logins;
mod peers;
mod postgres;
mod primary;
mod slots;
mod standby;
mod synchronous_commit;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use capacity::Places;
pub use cluster::{Cluster, Dcs, Leader, Member};
pub use data_dir::DataDirHistory;
pub use history::History;
pub use job::{EndedJob, JobKind, Outcome, RunningJob};
pub use lineage::Lineage;
pub use logins::{LoginCause, LoginFailure};
pub use peers::{PeerAnswers, PeerPosition, Promise};
pub use postgres::{Control, ControlState, Death, Failing, Postgres, Refusal, Role, Running};
pub use primary::{Primary, Sender};
pub use slots::{PermanentSlot, Slot, Slots};
pub use standby::{Attachment, Shortage, Standby};
pub use synchronous_commit::SynchronousCommit;

use crate::diagnostics::failure::Failure;
use crate::diagnostics::overrides::RunningSetting;
use crate::lease::Lease;
use crate::lease::renewal::LastRenewal;
use crate::types::lsn::Timeline;
use crate::types::time::{Instant, Millis};

/// The world as one member sees it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Observation {
    /// When it was seen.
    pub now: Instant,
    /// The time of day then: people schedule by it.
    #[serde(default)]
    pub wall_clock: Timestamp,
    /// The cluster's state in ZooKeeper.
    pub dcs: Dcs,
    /// The lease, from acknowledged writes only.
    pub lease: Option<Lease>,
    /// The local Postgres.
    pub postgres: Postgres,
    /// What the data directory has been through.
    pub data_dir_history: DataDirHistory,
    /// The slow action under way, if any.
    pub job: Option<RunningJob>,
    /// The slow action that ended since the last decision.
    pub ended: Option<EndedJob>,
    /// How a standby's Postgres has ended since the last decision, where it ran, and nobody told it to end.
    #[serde(default)]
    pub death: Option<Failure>,
    /// How Postgres has last died, as a primary too, for an hour.
    #[serde(default)]
    pub last_death: Option<Death>,
    /// What a Postgres that runs does not get done.
    #[serde(default)]
    pub failing: Option<Failing>,
    /// The highest timeline that the last search of the archive found above the cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archived_timeline: Option<Timeline>,
    /// Why new clients cannot log in to a Postgres that runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logins: Option<LoginFailure>,
    /// What the other members answered when last asked.
    pub peers: Option<PeerAnswers>,
    /// The kernel watchdog.
    pub watchdog: Watchdog,
    /// The guard process is watching the lease.
    pub guard_alive: bool,
    /// What an operator or the system asked of this member.
    pub request: Option<Request>,
    /// The disk under the data directory.
    #[serde(default)]
    pub disk: Disk,
    /// When the agent first ran after the host (or its container) was started; what was promised before is forgotten.
    #[serde(default)]
    pub up_since: Instant,
    /// Another host that has announced itself under this member's name: where its agent should answer.
    pub namesake: Option<String>,
    /// This member's word to a primary that cannot reach ZooKeeper.
    pub promise: Option<Promise>,
    /// The newest sign of life of whoever leads.
    #[serde(default)]
    pub last_renewal: Option<LastRenewal>,
    /// Settings of the running server that are worth a look.
    #[serde(default)]
    pub settings: Vec<RunningSetting>,
    /// Places of the running server.
    #[serde(default)]
    pub places: Option<Places>,
    /// ZooKeeper's servers.
    #[serde(default)]
    pub ensemble: Ensemble,
}

impl Observation {
    /// Whether a client could get a write acknowledged by the local Postgres now or in a moment.
    pub fn may_accept_writes(&self) -> bool {
        // A promotion that an earlier agent began goes on in Postgres until that is stopped.
        let promoting = self.lease.is_some_and(|lease| self.data_dir_history.last_leader_epoch == Some(lease.epoch));
        self.job.is_some_and(|job| job.writes)
            || match &self.postgres {
                Postgres::Running(running) => matches!(running.role, Role::Primary(_)) || promoting,
                Postgres::Starting { as_primary: primary, .. }
                | Postgres::Unresponsive { was_primary: primary, .. }
                | Postgres::Refusing { as_primary: primary, .. } => *primary || promoting,
                Postgres::NoData | Postgres::Unusable(_) | Postgres::Stopped(_) => false,
            }
    }
}

/// ZooKeeper's servers, as they serve this member.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Ensemble {
    /// The address of each server, and whether it serves; one that nobody has asked yet is taken to.
    pub servers: BTreeMap<String, bool>,
    /// How long the slowest of the answers of the last minute took.
    pub slowest: Millis,
}

/// The disk under the data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Disk {
    /// It takes writes.
    #[default]
    Sound,
    /// No space is left.
    Full,
    /// It takes no writes at all: mounted read-only, or failing.
    ReadOnly,
    /// A write has not come back for a whole `ttl`.
    Hung,
}

impl std::fmt::Display for Disk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Sound => "is healthy",
            Self::Full => "is full",
            Self::ReadOnly => "rejects writes",
            Self::Hung => "is not responding",
        })
    }
}

/// The kernel watchdog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Watchdog {
    /// Configured off.
    Off,
    /// There is none, or it cannot be used.
    Unusable,
    /// Can be armed.
    Ready,
    /// Armed: without a pet the host resets.
    Armed,
}

/// What was asked of this member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// The service shall stop, and Postgres with it.
    Shutdown,
    /// Throw the data directory away and copy it anew.
    Reinitialize,
    /// Stop and start Postgres.
    Restart,
}
