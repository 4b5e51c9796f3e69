//! [`Observation`]: all inputs of one decision.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::cluster::Dcs;
use super::data_dir::DataDirHistory;
use super::disk::Disk;
use super::ensemble::Ensemble;
use super::errors::{Failing, LastExit};
use super::freezer::Freezer;
use super::job::{CopyPromotion, EndedJob, RunningJob};
use super::logins::LoginFailure;
use super::obstacles::Obstacles;
use super::peers::{PeerAnswers, Promise};
use super::postgres::{Postgres, Role};
use super::request::Request;
use super::settings::RunningSetting;
use super::standby::Attachment;
use super::upgrade::LocalUpgrade;
use super::watchdog::Watchdog;
use super::{capacity::Capacity, other_site::OtherSite};
use crate::diagnostics::failure::Failure;
use crate::lease::Lease;
use crate::lease::renewal::LastRenewal;
use crate::types::lsn::Timeline;
use crate::types::name::NodeName;
use crate::types::time::Instant;
use crate::wire::Mode;

/// Everything that a member knows when it decides.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Observation {
    /// The monotonic time of the observation.
    pub now: Instant,
    /// The wall-clock time, for scheduled operations.
    #[serde(default)]
    pub wall_clock: Timestamp,
    /// The cluster's state in ZooKeeper.
    pub dcs: Dcs,
    /// The lease, from acknowledged writes only.
    pub lease: Option<Lease>,
    /// The local PostgreSQL server.
    pub postgres: Postgres,
    /// The persistent history of the data directory.
    pub data_dir_history: DataDirHistory,
    /// The running job, if any.
    pub job: Option<RunningJob>,
    /// The job that ended since the last decision.
    pub ended: Option<EndedJob>,
    /// Why a running standby has exited unexpectedly since the last decision.
    #[serde(default)]
    pub death: Option<Failure>,
    /// The last crash or fencing of PostgreSQL in any role, for an hour.
    #[serde(default)]
    pub last_death: Option<LastExit>,
    /// A failure of streaming or archiving on the running server.
    #[serde(default)]
    pub failing: Option<Failing>,
    /// The highest timeline that the last search of the archive found above the cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archived_timeline: Option<Timeline>,
    /// The latest promotion of a restored copy by this agent process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_promotion: Option<CopyPromotion>,
    /// Why new clients cannot log in to the running server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logins: Option<LoginFailure>,
    /// Failed preconditions of a promotion, a start or a connection.
    #[serde(default, skip_serializing_if = "Obstacles::is_empty")]
    pub obstacles: Obstacles,
    /// The other members' latest responses.
    pub peers: Option<PeerAnswers>,
    /// The kernel watchdog.
    pub watchdog: Watchdog,
    /// The cgroup freezer of the running server.
    #[serde(default)]
    pub freezer: Freezer,
    /// The guard process is watching the lease.
    pub guard_alive: bool,
    /// The pending request of an operator or the system.
    pub request: Option<Request>,
    /// The health of the data directory's disk.
    #[serde(default)]
    pub disk: Disk,
    /// When the agent first ran after the host or container booted. Earlier failsafe promises are forgotten.
    #[serde(default)]
    pub up_since: Instant,
    /// The agent address of another host that has announced this member's name.
    pub namesake: Option<String>,
    /// This member's failsafe promise to a primary that cannot reach ZooKeeper.
    pub promise: Option<Promise>,
    /// The latest lease renewal that this member has seen.
    #[serde(default)]
    pub last_renewal: Option<LastRenewal>,
    /// Monitored parameters of the running server.
    #[serde(default)]
    pub settings: Vec<RunningSetting>,
    /// Connection, WAL sender and slot limits of the running server.
    #[serde(default)]
    pub places: Option<Capacity>,
    /// The availability of the ZooKeeper servers.
    #[serde(default)]
    pub ensemble: Ensemble,
    /// The other site or the source, if one is configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_site: Option<OtherSite>,
    /// The major upgrade that is staged on this member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<LocalUpgrade>,
}

impl Observation {
    /// Whether the local server could acknowledge a write now or soon.
    pub fn may_accept_writes(&self) -> bool {
        // A promotion that an earlier agent process began continues until PostgreSQL is stopped.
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

    /// Whether a PostgreSQL that starts now keeps its `application_name`. Commits may wait for that name, and the primary
    /// learns a new one only through ZooKeeper, which this member or a primary in failsafe mode does not reach.
    pub fn keeps_application_name(&self) -> bool {
        matches!(self.dcs, Dcs::Silent { .. }) || self.promise.as_ref().is_some_and(|promise| promise.holds(self.now))
    }

    /// Whether the promotion of its site, or its vote in an election, waits until this standby is at the end of its WAL. That shows
    /// only while recovery does not run `restore_command`. The promotion itself tries the archive again.
    pub fn is_end_of_wal_awaited(&self, me: &NodeName) -> bool {
        let (Dcs::Seen(cluster), Some(standby)) = (&self.dcs, self.postgres.standby()) else { return false };
        cluster.leader.is_none() && cluster.is_voter(me) && standby.attachment == Attachment::Detaching
            || cluster.mode() == Mode::Promoting && !standby.complete
    }
}
