//! Detects that the leader has failed although its lease may still be valid: its renewal is overdue, no WAL arrives,
//! and it answers no probe.

use serde::{Deserialize, Serialize};

use super::wait_time;
use crate::decide::recent_maximum::RecentMaximum;
use crate::lease::renewal::{LastRenewal, RenewalId};
use crate::lease::timing::Timing;
use crate::observation::{Attachment, Cluster, Dcs, Observation, Standby};
use crate::types::lsn::Lsn;
use crate::types::name::{Epoch, NodeName};
use crate::types::time::{Instant, Millis};

/// What a standby has observed of the leader.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FailureDetector {
    /// The newest renewal.
    renewal: Option<LastRenewal>,
    /// The epoch of that renewal.
    epoch: Epoch,
    /// The recent intervals between renewals.
    pauses: RecentMaximum,
    /// The position of the WAL received from the leader, and since when it is unchanged.
    wal: Option<(Lsn, Instant)>,
    /// The setting `leader_patience`.
    fixed: Option<Millis>,
    /// When ZooKeeper was last unreachable, or this agent was paused.
    blind: Option<Instant>,
    /// Since this renewal, neither the leader's agent nor its Postgres has answered a probe.
    silent_since: Option<LastRenewal>,
    /// This standby has disconnected from the leader since the renewal. Other members may rely on that until the next
    /// renewal, which invalidates every takeover prepared before it. So this standby stays disconnected until then.
    left: bool,
}

impl FailureDetector {
    /// Records one observation of `leader`. With `votes`, a takeover may rely on this member's vote.
    pub(in crate::decide) fn learn(
        &mut self,
        timing: &Timing,
        obs: &Observation,
        leader: Option<&NodeName>,
        votes: bool,
        paused: bool,
    ) {
        if paused {
            self.blind = Some(obs.now);
        }
        match &obs.dcs {
            Dcs::Seen(cluster) => self.learn_renewal(timing, obs, cluster, votes),
            Dcs::Silent { .. } => self.blind = Some(obs.now),
        }
        if let Some(standby) = obs.postgres.standby().filter(|standby| standby.streaming)
            && self.wal.is_none_or(|(known, _)| known != standby.position())
        {
            (self.wal, self.silent_since) = (Some((standby.position(), obs.now)), None);
        }
        let Some((leader, renewal)) = leader.zip(self.renewal) else { return };
        let asked = obs.peers.as_ref().filter(|peers| peers.asked >= renewal.seen + self.probe_delay(timing));
        let last = self.wal.map(|(_, since)| since);
        if let Some(peers) = asked.filter(|peers| peers.covers(leader) && Some(peers.asked) >= last) {
            // The leader may have lost ZooKeeper too, and have recovered with it.
            let is_old = self.blind > Some(peers.asked) && obs.now.since(peers.asked) > timing.heartbeat;
            // If the other standbys are silent too, the fault may be in the network.
            let is_unwitnessed = peers.contact.is_some_and(|contact| contact.witness == Some(false));
            self.silent_since = (peers.mute.contains(leader) && !is_old && !is_unwitnessed).then_some(renewal);
        }
    }

    fn learn_renewal(&mut self, timing: &Timing, obs: &Observation, cluster: &Cluster, votes: bool) {
        self.fixed = cluster.settings().leader_patience;
        if self.renewal != obs.last_renewal {
            // An agent that has just started does not know since when its standby is disconnected.
            let is_free = |standby: &Standby| standby.upstream.is_none() && standby.attachment != Attachment::Attached;
            let unsure = cluster.settings().early_failover && self.renewal.is_none();
            // Nor does it know whether a stopped Postgres has voted for a takeover that is still in flight.
            self.left = unsure && obs.postgres.standby().map_or(votes, is_free);
            // There are no renewals between two leaders, or while ZooKeeper is unreachable.
            let usual = self.epoch == cluster.epoch.epoch
                && self.renewal.is_some_and(|renewal| self.blind.is_none_or(|blind| blind < renewal.seen));
            if let (Some(old), Some(new)) = (self.renewal.filter(|_| usual), obs.last_renewal) {
                self.pauses.lasted(obs.now, longest_interval(timing, old, new));
            }
            (self.renewal, self.epoch, self.silent_since) = (obs.last_renewal, cluster.epoch.epoch, None);
        }
    }

    /// A copy without the fields that change with each renewal or commit.
    #[must_use]
    pub fn out_of_time(&self) -> Self {
        let blind = self.blind.map(|_| Instant(0));
        Self { renewal: None, pauses: RecentMaximum::default(), wal: None, blind, ..self.clone() }
    }

    /// Records that this standby disconnects from the leader.
    pub(in crate::decide) fn leave(&mut self) {
        self.left = true;
    }

    /// Whether this standby has disconnected from the leader.
    pub(in crate::decide) fn has_left(&self) -> bool {
        self.left
    }

    /// The latest renewal that it had seen when it disconnected.
    pub fn left_after(&self) -> Option<RenewalId> {
        self.renewal.filter(|_| self.left).map(|renewal| RenewalId { epoch: self.epoch, version: renewal.version })
    }

    /// Whether the leader has shown no sign of life since its latest renewal.
    pub(in crate::decide) fn has_failed(&self, obs: &Observation) -> bool {
        self.silent_since.is_some() && self.silent_since == obs.last_renewal
    }

    /// The time after a renewal at which the leader is probed.
    pub(in crate::decide) fn probe_delay(&self, timing: &Timing) -> Millis {
        wait_time::before_probe(timing, self.timeout(timing))
    }

    /// The time after a renewal at which the next one is overdue.
    pub fn timeout(&self, timing: &Timing) -> Millis {
        wait_time::before_failover(timing, self.pauses.length(), self.fixed)
    }
}

/// A renewal does not wake the loop, so there may have been others between two that it observes. Those count as punctual.
fn longest_interval(timing: &Timing, old: LastRenewal, new: LastRenewal) -> Millis {
    let between = old.version.zip(new.version).map(|(old, new)| i64::from(new) - i64::from(old) - 1);
    let unobserved = between.and_then(|count| u64::try_from(count).ok()).unwrap_or(0);
    new.seen.since(old.seen).saturating_sub(Millis(timing.heartbeat.0.saturating_mul(unobserved)))
}
