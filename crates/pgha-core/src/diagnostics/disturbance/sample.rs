//! What the tracker needs to know of one loop iteration.

use jiff::Timestamp;

use crate::lease::renewal::LastRenewal;
use crate::observation::{Freezer, Observation, Postgres};
use crate::types::name::NodeName;
use crate::types::time::Instant;

/// One loop iteration. `P` identifies a postmaster.
#[derive(Debug)]
pub struct Sample<P> {
    /// The monotonic time.
    pub now: Instant,
    /// The wall-clock time.
    pub wall_clock: Timestamp,
    /// What the member reaches.
    pub reach: Reach,
    /// The holder of the leader lock, if ZooKeeper shows one.
    pub leader: Option<NodeName>,
    /// The leader has announced that its PostgreSQL is not running as a primary or standby leader.
    pub primary_down: bool,
    /// The latest renewal that the member has seen.
    pub renewal: Option<LastRenewal>,
    /// The member's lease rests on failsafe promises.
    pub failsafe: bool,
    /// The condition of the local PostgreSQL.
    pub server: ServerCondition,
    /// Its postmaster.
    pub postmaster: Option<P>,
}

/// What a member reaches over the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// ZooKeeper answers reads.
    ZooKeeper,
    /// It does not, but other members may answer.
    NoZooKeeper,
    /// Neither ZooKeeper nor any other member answers.
    Nothing,
}

/// The condition of the local PostgreSQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerCondition {
    /// It serves its sessions.
    Serving,
    /// It does not answer the heartbeat query.
    Unresponsive,
    /// Its cgroup is frozen.
    Frozen,
    /// It is stopped or starting.
    Down,
}

impl ServerCondition {
    /// The condition in this observation.
    pub fn of(observation: &Observation) -> Self {
        match &observation.postgres {
            _ if observation.freezer == Freezer::Frozen => Self::Frozen,
            Postgres::Unresponsive { .. } => Self::Unresponsive,
            postgres if postgres.is_up() => Self::Serving,
            _ => Self::Down,
        }
    }
}
