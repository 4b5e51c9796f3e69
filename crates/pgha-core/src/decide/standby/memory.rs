//! What a standby remembers.

use serde::{Deserialize, Serialize};

use crate::decide::rejoin_method::RejoinStep;
use crate::decide::settings::Settings;
use crate::decide::stall::Stall;
use crate::observation::{Disk, Observation, Postgres};
use crate::types::name::NodeName;
use crate::types::time::{Instant, Millis};

/// A member that does not hand WAL on is tried again after so many standstills.
const RELAY_SUSPENDED_FOR: u64 = 12;

/// What a fresh copy did not mend is tried again after this many times as many starts, or standstills.
const AFTER_COPY: u64 = 12;

/// What a standby remembers from one decision to the next.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Following {
    /// The rung of the ladder that is due.
    pub next_step: RejoinStep,
    /// The highest that was tried since this member last streamed.
    pub attempted: RejoinStep,
    /// The leader that this was tried with.
    pub attempted_with: Option<NodeName>,
    /// How often Postgres has ended of its data since it last streamed, or had other data.
    pub recovery_failures: u32,
    /// It does not get on.
    pub stall: Option<Stall>,
    /// From whom it was last told to stream.
    pub followed: Option<NodeName>,
    /// When it was.
    pub follow_ordered: Option<Instant>,
    /// Since when the leader stands in for the member that WAL should come from (`replicatefrom`): that one does not stream.
    pub relay_suspended_since: Option<Instant>,
    /// Where commits wait for it: since when another one could take its place.
    pub relieved_since: Option<Instant>,
    /// Since when the replay has been paused for want of a setting.
    pub short_since: Option<Instant>,
}

impl Following {
    /// Takes note of what is seen.
    pub(in crate::decide) fn learn(&mut self, settings: &Settings, obs: &Observation) {
        if obs.disk != Disk::Sound {
            // That is reason enough.
            self.recovery_failures = 0;
        }
        if !matches!(obs.postgres, Postgres::Running(_) | Postgres::Starting { .. }) {
            self.stall = None;
        }
        self.short_since = obs.postgres.shortage().map(|_| self.short_since.unwrap_or(obs.now));
        let pause = Millis(settings.stall_timeout.0 * RELAY_SUSPENDED_FOR);
        self.relay_suspended_since = self.relay_suspended_since.filter(|since| obs.now.since(*since) < pause);
    }

    /// The member to stream from in place of the leader, as things stand: what others are to be told.
    pub fn relay<'a>(&self, settings: &'a Settings) -> Option<&'a NodeName> {
        settings.replicatefrom.as_ref().filter(|_| self.relay_suspended_since.is_none())
    }

    /// This rung is due, and tried.
    pub(in crate::decide) fn escalate_to(&mut self, step: RejoinStep) {
        self.attempted = step;
        self.next_step = step;
        self.recovery_failures = 0;
    }

    /// How many times as long as usual a trouble is borne.
    pub(in crate::decide) fn patience(&self) -> u64 {
        // As long as the copy itself fails it is due.
        if self.attempted == RejoinStep::Clone && self.next_step != RejoinStep::Clone { AFTER_COPY } else { 1 }
    }
}
