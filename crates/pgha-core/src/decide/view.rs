//! The input of every rule (`View`: settings, memory and observation) and its output (`Verdict`).

use std::collections::BTreeSet;

use super::candidacy::{failing_disk, lacks_watchdog};
use super::memory::{Backoff, CheckpointOrder, Memory};
use super::settings::Settings;
use super::stall::Stall;
use crate::decide::action::Action;
use crate::diagnostics::reason::Reason;
use crate::lease::timing::Timing;
use crate::observation::{Cluster, Disk, JobKind, Observation};
use crate::types::lsn::Timeline;
use crate::types::name::{NodeName, SlotName};
use crate::types::time::{Instant, Millis};
use crate::wire::ClusterSettings;

/// A checkpoint without effect after this long has failed; requesting it again is harmless.
const CHECKPOINT_TIMEOUT: Millis = Millis::from_secs(60);

/// The loop interval while a setting takes effect or a standby catches up.
pub(super) const SETTLING: Millis = Millis(100);

/// The loop interval of an idle member that waits for something imminent.
pub(super) const SOON: Millis = Millis(200);

/// Everything that a rule can read, and the memory that it can change.
pub(super) struct View<'a> {
    pub(super) settings: &'a Settings,
    pub(super) memory: &'a mut Memory,
    pub(super) obs: &'a Observation,
}

impl View<'_> {
    pub(super) fn now(&self) -> Instant {
        self.obs.now
    }

    pub(super) fn timing(&self) -> &Timing {
        &self.settings.timing
    }

    pub(super) fn me(&self) -> &NodeName {
        &self.settings.me
    }

    /// The lease, if it still holds.
    pub(super) fn lease(&self) -> Option<&crate::lease::Lease> {
        self.obs.lease.as_ref().filter(|lease| lease.holds(self.now(), self.timing()))
    }

    /// Orders a checkpoint for the timeline, unless one is under way. A closed standby shows its timeline without one.
    pub(super) fn checkpoint(&mut self, timeline: Timeline) -> Option<Action> {
        let now = self.now();
        let under_way = self
            .memory
            .checkpoint
            .is_some_and(|order| order.timeline == timeline && now.since(order.at) < CHECKPOINT_TIMEOUT);
        if under_way || self.obs.postgres.closed().is_some() {
            return None;
        }
        self.memory.checkpoint = Some(CheckpointOrder { timeline, at: now });
        Some(Action::Checkpoint)
    }

    pub(super) fn verdict(self, reason: Reason, actions: Vec<Action>) -> Verdict {
        Verdict { reason, actions, wake: self.timing().heartbeat }
    }

    /// Whether a member has been absent for longer than `member_slots_ttl`.
    pub(super) fn is_given_up(&self, slot: &SlotName, settings: &ClusterSettings) -> bool {
        self.is_away_for(slot, settings.member_slots_ttl)
    }

    pub(super) fn is_away_for(&self, slot: &SlotName, length: Millis) -> bool {
        self.memory.away.get(slot).is_some_and(|since| self.now().since(*since) >= length)
    }

    /// Whether a pause prevents this member from stopping, starting or cloning Postgres. A running standby still
    /// follows a new leader, which needs only a reload: an operator who changes the leader in a pause wants the
    /// standbys to follow.
    pub(super) fn is_held(&self, cluster: &Cluster) -> bool {
        cluster.settings().pause && self.memory.order.is_none()
    }

    pub(super) fn lacks_watchdog(&self) -> bool {
        lacks_watchdog(self.settings, self.obs)
    }

    /// Whether Postgres could be started again. If not, it is stopped only for safety or on an operator's order.
    pub(super) fn can_start(&self) -> bool {
        self.obs.obstacles.start.is_none()
    }

    pub(super) fn failing_disk(&self) -> Option<Disk> {
        failing_disk(self.settings, self.memory, self.obs)
    }

    /// How many more slots `max_replication_slots` allows.
    pub(super) fn free_slots(&self) -> usize {
        self.obs.places.map_or(usize::MAX, |places| places.free_slots())
    }

    pub(super) fn backing_off(&self, kind: JobKind) -> Option<&Backoff> {
        self.memory.backs_off(kind, self.now())
    }

    /// Standbys that have stopped confirming the WAL that they lack, and so block commits.
    pub(super) fn stalled(&self) -> BTreeSet<NodeName> {
        let over = |still: &&Stall| self.now().since(still.since) >= self.stall();
        self.memory.leading.unconfirmed.iter().filter(|(_, still)| over(still)).map(|(name, _)| name.clone()).collect()
    }

    /// A standby without progress for this long is replaced. Recovering a lost packet takes less, and a disk that takes
    /// longer is reason enough.
    pub(super) fn stall(&self) -> Millis {
        self.timing().heartbeat
    }

    /// The loop interval of a primary with synchronous standbys. It is shorter during writes, to notice a stall sooner.
    pub(super) fn attention(&self) -> Millis {
        let writes = self.memory.leading.written.is_some_and(|(_, gets_on)| gets_on);
        if writes { Millis(self.timing().heartbeat.0 / 2) } else { self.timing().heartbeat }
    }
}

/// What a rule decides.
pub(super) struct Verdict {
    pub(super) reason: Reason,
    pub(super) actions: Vec<Action>,
    pub(super) wake: Millis,
}

impl Verdict {
    /// Appends an action.
    pub(super) fn and(mut self, action: Option<Action>) -> Self {
        self.actions.extend(action);
        self
    }

    /// Shortens the time until the next loop iteration.
    pub(super) fn within(mut self, wake: Millis) -> Self {
        self.wake = self.wake.min(wake);
        self
    }
}
