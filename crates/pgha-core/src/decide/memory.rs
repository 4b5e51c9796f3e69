//! The state that the agent keeps between loop iterations.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::election::memory::ElectionMemory;
use super::leader::memory::LeaderMemory;
use super::login_repair::LoginRepair;
use super::restore::memory::RestoreMemory;
use super::standby::memory::StandbyMemory;
use super::switchover_stop::SwitchoverStop;
use super::upgrade::memory::UpgradeMemory;
use super::{election::last_known_cluster::KnownCluster, site::memory::SiteMemory};
use crate::decide::rejoin_method::RejoinStep;
use crate::diagnostics::failure::Failure;
use crate::diagnostics::overrides::OverrideHistory;
use crate::diagnostics::reason::Reason;
use crate::observation::JobKind;
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::SlotName;
use crate::types::time::Instant;

/// The state that one decision passes to the next. It is lost when the agent restarts, except for the failsafe members
/// and the last known cluster. Safety depends on none of it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Memory {
    /// The state of the leader's rules.
    pub leading: LeaderMemory,
    /// The state of the standby's rules.
    pub following: StandbyMemory,
    /// The state of the leader election.
    pub candidate: ElectionMemory,
    /// The state of the rules for a restore.
    #[serde(skip_serializing_if = "RestoreMemory::is_empty")]
    pub restore: RestoreMemory,
    /// The state of the rules for two sites.
    #[serde(skip_serializing_if = "SiteMemory::is_empty")]
    pub site: SiteMemory,
    /// The state of the rules for a major upgrade.
    #[serde(skip_serializing_if = "UpgradeMemory::is_empty")]
    pub upgrade: UpgradeMemory,
    /// The cluster as ZooKeeper last showed it.
    pub known: Option<KnownCluster>,
    /// The job that failed last, and when it may be retried.
    pub backoff: Option<Backoff>,
    /// The stop for the latest switchover.
    #[serde(rename = "switchover_drain", skip_serializing_if = "Option::is_none")]
    pub switchover_stop: Option<SwitchoverStop>,
    /// An operation that was requested or started, and is not complete. A pause does not suspend it.
    pub order: Option<PendingOperation>,
    /// The checkpoint that was ordered so that the control file shows the timeline.
    pub checkpoint: Option<CheckpointOrder>,
    /// The highest version that `pgha/epoch` has had. If the znode is deleted, delayed writes must not find their
    /// version again.
    pub epoch_version: Option<i32>,
    /// The highest timeline ID ever reserved, in case the reservations are lost.
    pub reserved: Option<Timeline>,
    /// Permanent slots that have been declared at some time. Those no longer declared are dropped, and then forgotten.
    pub permanent: BTreeSet<SlotName>,
    /// Logical slots that must be copied, or recently were.
    pub slot_copies: BTreeMap<SlotName, SlotCopying>,
    /// When work on permanent slots was last ordered.
    pub slot_work: Option<Instant>,
    /// Slots of absent members, except permanent ones, and when their `member_slots_ttl` started.
    pub away: BTreeMap<SlotName, Instant>,
    /// The disk's current fault.
    pub disk: Option<DiskFault>,
    /// What was done about failing logins.
    pub logins: LoginRepair,
    /// According to the last read of ZooKeeper, Postgres must not be started automatically: the cluster is paused, or
    /// another host has this name.
    pub held: bool,
    /// The time of the last observation.
    pub looked: Option<Instant>,
    /// Settings that were overridden recently.
    pub overrides: OverrideHistory,
}

impl Memory {
    /// The failure of this kind of job, if it must not be retried yet.
    pub(super) fn backs_off(&self, kind: JobKind, now: Instant) -> Option<&Backoff> {
        self.backoff.as_ref().filter(|backoff| backoff.kind == kind && now < backoff.until)
    }

    /// Clears earlier failures: the standby streams, or this member is the primary.
    pub(super) fn serves(&mut self) {
        self.following.escalate_to(RejoinStep::Start);
        self.backoff.take_if(|backoff| backoff.kind == JobKind::Start);
    }

    /// Whether a reinitialization was requested and is not complete.
    pub fn is_to_be_copied(&self) -> bool {
        self.order == Some(PendingOperation::Copy)
    }

    /// Postgres must run again. A pending reinitialization already implies that.
    pub(super) fn order_running(&mut self) {
        self.order.get_or_insert(PendingOperation::Run);
    }
}

/// An operation that an operator has requested, or that the agent has started.
///
/// In a pause nothing is stopped, started or cloned for any other reason. The operation is therefore remembered until
/// it is complete, so that a Postgres that was stopped for it runs again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PendingOperation {
    /// Clone the data directory, then start.
    Copy,
    /// Start; a standby must also stream.
    Run,
}

/// A logical slot that must be copied, or recently was.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SlotCopying {
    /// Since when this standby lacks it; `None` if it has a copy.
    pub missing: Option<Instant>,
    /// When the last copy was ordered. If the slot is missing right after that, another attempt would not help.
    pub ordered: Option<Instant>,
}

/// A fault of the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskFault {
    /// When it began.
    pub since: Instant,
    /// Since when no WAL has been written.
    pub stuck: Instant,
    /// The primary's WAL position. While it advances, the disk still works.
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

/// A failed job. A standby that crashes soon after its start counts as a failed start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backoff {
    /// What failed.
    pub kind: JobKind,
    /// The number of consecutive failures.
    pub failures: u32,
    /// The time of the first of them.
    #[serde(default)]
    pub since: Instant,
    /// The earliest time for a retry.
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
