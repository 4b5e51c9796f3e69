//! What members learn from each other directly: WAL positions and failsafe promises.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::lease::renewal::RenewalId;
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::{Epoch, NodeName};
use crate::types::time::Instant;

/// The word of a member not to lead for a while, given to a primary that cannot reach ZooKeeper.
///
/// It outlives the agent that gave it, as the lease does, but not the host; see [`crate::decide`] for a host that has
/// just booted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promise {
    /// The primary that asked.
    pub to: NodeName,
    /// Its leadership.
    pub epoch: Epoch,
    /// A whole `ttl` after it was given.
    pub until: Instant,
}

impl Promise {
    /// Whether it binds at `now`.
    pub fn holds(&self, now: Instant) -> bool {
        now < self.until
    }
}

/// Answers of the other members.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PeerAnswers {
    /// When they were asked.
    pub asked: Instant,
    /// Position of each that answered.
    pub positions: BTreeMap<NodeName, PeerPosition>,
    /// Those that were asked and did not.
    #[serde(default)]
    pub silent: BTreeSet<NodeName>,
    /// The leader, if it is one of them, and neither its agent nor its Postgres answers this member or any other.
    #[serde(default)]
    pub mute: BTreeSet<NodeName>,
    /// What else this member reached meanwhile, if only the leader was asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contact: Option<Contact>,
}

/// The control of a probe of the leader: its silence means something only if others responded at the same time.
/// While the network loses packets, responses arrive by chance, and none counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// Whether another standby's agent responded; `None` if there is no other standby.
    pub witness: Option<bool>,
    /// ZooKeeper committed a transaction. A server without a quorum still answers reads for a while.
    pub zookeeper: bool,
}

impl PeerAnswers {
    /// Whether it was asked, with or without an answer.
    pub fn covers(&self, name: &NodeName) -> bool {
        self.positions.contains_key(name) || self.silent.contains(name)
    }
}

/// How far a member is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerPosition {
    /// Its timeline.
    pub timeline: Timeline,
    /// End of the WAL it has.
    pub position: Lsn,
    /// There is no more WAL than this on its disk.
    pub complete: bool,
    /// When it looked, at the earliest; on the clock of who asked.
    pub looked: Instant,
    /// It had left whom it streamed from, for good.
    #[serde(default)]
    pub detached: bool,
    /// It has left a leader that may live, and stays away until it sees a newer renewal than this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_after: Option<RenewalId>,
    /// Nothing keeps it from leading but others.
    pub can_lead: bool,
    /// All its walsenders, slots or connections are taken, and the member that asked has none.
    #[serde(default)]
    pub no_place: bool,
}
