//! `GET /pgha`: a member's current reason, lease and findings.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::{ensemble::EnsembleView, site::SiteStatus, vitals::Vitals};
use crate::lease::renewal::RenewalId;
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::{Epoch, NodeName};
use crate::wire::codec::document;
use crate::wire::iso_time::IsoTime;

/// Why a member is what it is: what its last decision was, and on what ground it leads if it does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct PghaStatus {
    /// The member.
    pub name: NodeName,
    /// The version of its agent.
    #[serde(default)]
    pub version: Option<String>,
    /// The boot of its host: tells it from a clone.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub boot: String,
    /// The reason of its last decision, in one sentence.
    pub reason: String,
    /// The same, as a word that does not change between versions.
    pub code: String,
    /// Since when the reason has been this one.
    pub since: IsoTime,
    /// The newest leadership it knows of.
    pub epoch: Option<Epoch>,
    /// For a leader: how long its lease still holds, in milliseconds.
    pub lease_ms: Option<u64>,
    /// The kernel watchdog: `off`, `ready`, `armed`, or what is wrong with it.
    pub watchdog: String,
    /// Its timeline.
    #[serde(default)]
    pub timeline: Option<Timeline>,
    /// End of the WAL that it has.
    #[serde(default)]
    pub position: Option<Lsn>,
    /// There is no more WAL than this on its disk: a standby that has just started replays what it had before.
    #[serde(default)]
    pub position_complete: bool,
    /// It has left whom it streamed from: nothing more than this will be confirmed to that one.
    #[serde(default)]
    pub detached: bool,
    /// It has left a leader that may live, and stays away until it sees a newer renewal than this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_after: Option<RenewalId>,
    /// For a primary: members that have no walsender, no slot or no connection there, because all are taken.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub without_place: BTreeSet<NodeName>,
    /// How long ago it looked, in milliseconds.
    #[serde(default)]
    pub looked_ms_ago: Option<u64>,
    /// Nothing about the member itself keeps it from leading.
    #[serde(default)]
    pub can_lead: bool,
    /// For a standby that may take over before the primary's lease is over: how long after a renewal of that another one is missing, in
    /// milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub patience_ms: Option<u64>,
    /// How this member has last become the primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub takeover: Option<Takeover>,
    /// The primary that it has promised not to lead, and for how many milliseconds that still binds it (failsafe mode).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promised: Option<(NodeName, u64)>,
    /// What the server runs with of the settings of which a standby must have at least as much as its primary.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub capacity: BTreeMap<String, u64>,
    /// What is asked for of the same settings. A member whose file has less, or more, waits for others.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub wanted_capacity: BTreeMap<String, u64>,
    /// Settings of `postgresql.conf` that the member has for itself, whatever the cluster's say.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub own_settings: BTreeSet<String>,
    /// Addresses of the balancers that check it.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub balancers: BTreeSet<IpAddr>,
    /// What an operator should know beside the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<FindingView>,
    /// Lock waits, the vacuum horizon, wraparound and disk space.
    #[serde(default)]
    pub vitals: Vitals,
    /// ZooKeeper, as it serves this member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zookeeper: Option<EnsembleView>,
    /// The most recent disturbances that it rode out, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disturbances: Vec<DisturbanceView>,
    /// The role of its site, if there is another site or a source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<SiteStatus>,
}

impl PghaStatus {
    /// Whether it is a primary whose lease has expired, and whose sessions wait for a new one.
    pub fn is_frozen(&self) -> bool {
        self.code == "frozen"
    }
}

/// A disturbance that ended with the same leader and the same postmaster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct DisturbanceView {
    /// A code that does not change between versions.
    pub cause: String,
    /// Cause, duration and effect in one sentence.
    pub text: String,
    /// When it began.
    pub started: IsoTime,
    /// The time until the member had recovered.
    pub duration_ms: u64,
    /// How long PostgreSQL was frozen.
    pub frozen_ms: u64,
    /// Failsafe promises extended the lease.
    pub failsafe: bool,
}

/// How a member has become the primary, and where the time went.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Takeover {
    /// The leadership that began so.
    pub epoch: Epoch,
    /// Since when it serves.
    pub at: IsoTime,
    /// The reasons of the decisions on the way, by their codes, and when each was made: milliseconds after the last renewal of the lease
    /// before. The last step is `serving`.
    pub steps: Vec<(String, u64)>,
}

/// A standing condition of a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct FindingView {
    /// A word that does not change between versions.
    pub code: String,
    /// What is so, in one sentence.
    pub text: String,
    /// What to do about it.
    pub advice: String,
    /// Since when it has been so.
    pub since: IsoTime,
}

document!(PghaStatus, "the body of /pgha", "a JSON object with `name` and `reason`");
