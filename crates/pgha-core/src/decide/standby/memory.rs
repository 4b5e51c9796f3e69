//! The state that a standby keeps between loop iterations.

use serde::{Deserialize, Serialize};

use crate::decide::settings::Settings;
use crate::decide::stall::Stall;
use crate::observation::{Dcs, Disk, Observation, Postgres};
use crate::types::lsn::Timeline;
use crate::types::name::NodeName;
use crate::types::time::{Instant, Millis};
use crate::{decide::rejoin_method::RejoinStep, types::upstream::Upstream};

/// A cascading upstream that sends no WAL is tried again after this many stall timeouts.
const RELAY_SUSPENDED_FOR: u64 = 12;

/// If a clone did not help, the next escalation takes this many times as many starts or stall timeouts.
const AFTER_COPY: u64 = 12;

/// The part of the agent's memory that the standby's rules use.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StandbyMemory {
    /// The next step of the escalation.
    pub next_step: RejoinStep,
    /// The highest step tried since this member last streamed.
    pub attempted: RejoinStep,
    /// The leader that this was tried with.
    pub attempted_with: Option<NodeName>,
    /// How often Postgres has exited because of its data since it last streamed, or was rewound or cloned.
    pub recovery_failures: u32,
    /// Its replay makes no progress.
    pub stall: Option<Stall>,
    /// The upstream that was last configured.
    pub followed: Option<Upstream>,
    /// When that was.
    pub follow_ordered: Option<Instant>,
    /// It was started during the current ZooKeeper outage.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub started_in_outage: bool,
    /// Since when it streams from the leader because its `replicatefrom` upstream sent no WAL.
    pub relay_suspended_since: Option<Instant>,
    /// For a synchronous standby: since when another one could replace it.
    pub relieved_since: Option<Instant>,
    /// Since when it waits for the restart that converts its failover slots.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stuck_slots_since: Option<Instant>,
    /// Since when replay is paused because a parameter is lower than on the primary.
    pub short_since: Option<Instant>,
    /// How the running PostgreSQL of a delayed standby was started, if that was under a leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delayed_start: Option<DelayedStart>,
    /// Why a delayed standby cannot follow the cluster, if the last decision found that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept: Option<String>,
}

/// A start of a delayed standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelayedStart {
    /// The cluster's timeline then.
    pub timeline: Timeline,
    /// Its data had not diverged from that timeline.
    pub has_joined: bool,
}

impl StandbyMemory {
    /// Records one observation.
    pub(in crate::decide) fn learn(&mut self, settings: &Settings, obs: &Observation) {
        if obs.disk != Disk::Sound {
            // The disk's fault explains any crash.
            self.recovery_failures = 0;
        }
        if !matches!(obs.postgres, Postgres::Running(_) | Postgres::Starting { .. }) {
            self.stall = None;
        }
        self.started_in_outage &= matches!(obs.dcs, Dcs::Silent { .. });
        if obs.job.is_none() {
            self.kept = None;
            self.delayed_start.take_if(|_| matches!(obs.postgres, Postgres::Stopped(_)));
        }
        self.short_since = obs.postgres.shortage().map(|_| self.short_since.unwrap_or(obs.now));
        let pause = Millis(settings.stall_timeout.0 * RELAY_SUSPENDED_FOR);
        self.relay_suspended_since = self.relay_suspended_since.filter(|since| obs.now.since(*since) < pause);
    }

    /// The cascading upstream that is in effect, which the member publishes.
    pub fn relay<'a>(&self, settings: &'a Settings) -> Option<&'a NodeName> {
        settings.replicatefrom.as_ref().filter(|_| self.relay_suspended_since.is_none())
    }

    /// Makes this step the next one, and counts it as tried.
    pub(in crate::decide) fn escalate_to(&mut self, step: RejoinStep) {
        self.attempted = step;
        self.next_step = step;
        self.recovery_failures = 0;
    }

    /// The factor by which timeouts and retry limits are extended.
    pub(in crate::decide) fn patience(&self) -> u64 {
        // A clone that fails is retried without the extension.
        if self.attempted == RejoinStep::Clone && self.next_step != RejoinStep::Clone { AFTER_COPY } else { 1 }
    }
}
