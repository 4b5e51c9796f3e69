//! What one decision leaves for the next.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::election::last_known_cluster::KnownCluster;
use super::election::memory::Candidate;
use super::leader::memory::Leading;
use super::login_repair::LoginRepair;
use super::standby::memory::Following;
use crate::decide::rejoin_method::RejoinStep;
use crate::diagnostics::failure::Failure;
use crate::diagnostics::overrides::Episodes;
use crate::diagnostics::reason::Reason;
use crate::observation::JobKind;
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::SlotName;
use crate::types::time::Instant;

/// What one decision leaves for the next. Lost when the agent restarts, but for the electorate and the known cluster; nothing of it
/// is needed for safety.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Memory {
    /// What a leader remembers.
    pub leading: Leading,
    /// What a standby remembers.
    pub following: Following,
    /// What a member remembers of who leads, should it have to.
    pub candidate: Candidate,
    /// The cluster as ZooKeeper last showed it.
    pub known: Option<KnownCluster>,
    /// A slow action failed and is not tried again before an instant.
    pub backoff: Option<Backoff>,
    /// What was ordered of this member, or what it has begun, and is not done yet. A pause does not hold it up.
    pub order: Option<Order>,
    /// The checkpoint that was ordered so that the control file shows the timeline.
    pub checkpoint: Option<CheckpointOrder>,
    /// The highest version that `pgha/epoch` ever had: should somebody delete it, writes that were held back since must not find
    /// their version again.
    pub epoch_version: Option<i32>,
    /// The highest number that was ever given to a promotion, should the record of it be lost.
    pub reserved: Option<Timeline>,
    /// Permanent slots that were asked for at some time: those that are not any more are dropped.
    pub permanent: BTreeSet<SlotName>,
    /// Logical slots that are to be copied, or that were lately.
    pub slot_copies: BTreeMap<SlotName, SlotCopying>,
    /// When work on permanent slots was last ordered.
    pub slot_work: Option<Instant>,
    /// Slots of absent members, except permanent ones, and when their `member_slots_ttl` started.
    pub away: BTreeMap<SlotName, Instant>,
    /// Since when the disk is not sound and no WAL gets through to it.
    pub disk: Option<DiskTrouble>,
    /// What was done about failing logins.
    pub logins: LoginRepair,
    /// What ZooKeeper showed last keeps this member from starting Postgres unasked: a pause, or another host of its name.
    pub held: bool,
    /// When this member last looked.
    pub looked: Option<Instant>,
    /// Settings that were overridden lately.
    pub overrides: Episodes,
}

impl Memory {
    /// A failed action that is to be left alone for now.
    pub(super) fn backs_off(&self, kind: JobKind, now: Instant) -> Option<&Backoff> {
        self.backoff.as_ref().filter(|backoff| backoff.kind == kind && now < backoff.until)
    }

    /// The standby streams, or this member is the primary: what failed before counts no more.
    pub(super) fn serves(&mut self) {
        self.following.escalate_to(RejoinStep::Start);
        self.backoff.take_if(|backoff| backoff.kind == JobKind::Start);
    }

    /// Whether a fresh copy was ordered, and is not made yet.
    pub fn is_to_be_copied(&self) -> bool {
        self.order == Some(Order::Copy)
    }

    /// Postgres shall run again: that includes what a copy ends with.
    pub(super) fn order_running(&mut self) {
        self.order.get_or_insert(Order::Run);
    }
}

/// What somebody has ordered of a member, or what it has begun.
///
/// In a pause nothing is stopped, started or copied for any other reason, so that both have to be remembered until they are
/// done as a whole: what was stopped for them must run again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Order {
    /// Make a fresh copy of the data, then run.
    Copy,
    /// Run: as a standby it streams then.
    Run,
}

/// A logical slot is to be copied, or was lately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SlotCopying {
    /// Since when it is missing here; `None`: it is here.
    pub missing: Option<Instant>,
    /// When its copy was last ordered: where it is missing right after that, another copy would not bring it.
    pub ordered: Option<Instant>,
}

/// A disk that is not sound.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskTrouble {
    /// Since when.
    pub since: Instant,
    /// Since when no WAL gets through to it.
    pub stuck: Instant,
    /// How far a primary's WAL was: while it gets on the disk cannot be that bad.
    pub flushed: Option<Lsn>,
}

/// A checkpoint that was ordered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointOrder {
    /// For this timeline.
    pub timeline: Timeline,
    /// When.
    pub at: Instant,
}

/// A failed slow action. For a start also: a standby that has ended soon after it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backoff {
    /// What failed.
    pub kind: JobKind,
    /// How often in a row.
    pub failures: u32,
    /// When it failed for the first time of these.
    #[serde(default)]
    pub since: Instant,
    /// Not tried again before.
    pub until: Instant,
    /// Why it failed last.
    #[serde(default)]
    pub failure: Failure,
}

impl Backoff {
    pub(super) fn reason(&self) -> Reason {
        Reason::BackingOff { job: self.kind, why: self.failure.why.clone() }
    }
}
