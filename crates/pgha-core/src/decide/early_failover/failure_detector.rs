//! A leader that shows no sign of life, although its lease may hold. Standbys that leave it together end its commits: those need not
//! wait for the end of the lease (docs/internals/safety.md, S9).

use serde::{Deserialize, Serialize};

use super::wait_time;
use crate::decide::recent_maximum::RecentMaximum;
use crate::lease::renewal::{LastRenewal, RenewalId};
use crate::lease::timing::Timing;
use crate::observation::{Attachment, Cluster, Dcs, Observation, Standby};
use crate::types::lsn::Lsn;
use crate::types::name::{Epoch, NodeName};
use crate::types::time::{Instant, Millis};

/// What a standby has seen of the leader's life.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FailureDetector {
    /// The newest renewal.
    renewal: Option<LastRenewal>,
    /// The leadership that it belongs to.
    epoch: Epoch,
    /// How long it was between two of them.
    pauses: RecentMaximum,
    /// How far the leader's WAL was here, and since when.
    wal: Option<(Lsn, Instant)>,
    /// Somebody has said how long a renewal may be missing.
    fixed: Option<Millis>,
    /// When ZooKeeper last did not answer.
    blind: Option<Instant>,
    /// Since this renewal there is no other sign of life: the leader was asked, and neither its agent nor its Postgres has answered.
    silent_since: Option<LastRenewal>,
    /// This standby has left the leader since then. Others may count on that until they see another renewal, which ends every bid that
    /// was made before: so does this one.
    left: bool,
}

impl FailureDetector {
    /// Takes note of what is seen. `leader`: whose signs they are. `votes`: a bid may count on this member's vote.
    pub(in crate::decide) fn learn(
        &mut self,
        timing: &Timing,
        obs: &Observation,
        leader: Option<&NodeName>,
        votes: bool,
    ) {
        match &obs.dcs {
            Dcs::Seen(cluster) => self.learn_renewal(obs, cluster, votes),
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
            // The leader may have been without ZooKeeper, too, and come back with it.
            let is_old = self.blind > Some(peers.asked) && obs.now.since(peers.asked) > timing.heartbeat;
            self.silent_since = (peers.mute.contains(leader) && !is_old).then_some(renewal);
        }
    }

    fn learn_renewal(&mut self, obs: &Observation, cluster: &Cluster, votes: bool) {
        self.fixed = cluster.settings().leader_patience;
        if self.renewal != obs.last_renewal {
            // An agent that has just begun does not know since when.
            let is_free = |standby: &Standby| standby.upstream.is_none() && standby.attachment != Attachment::Attached;
            let unsure = cluster.settings().early_failover && self.renewal.is_none();
            // Nor does it know whether a Postgres that is down has voted, for a bid that is still on its way.
            self.left = unsure && obs.postgres.standby().map_or(votes, is_free);
            // Between two leaders, and while ZooKeeper does not answer, nobody renews anything.
            let usual = self.epoch == cluster.epoch.epoch
                && self.renewal.is_some_and(|renewal| self.blind.is_none_or(|blind| blind < renewal.seen));
            if let (Some(old), Some(new)) = (self.renewal.filter(|_| usual), obs.last_renewal) {
                self.pauses.lasted(obs.now, new.seen.since(old.seen));
            }
            (self.renewal, self.epoch, self.silent_since) = (obs.last_renewal, cluster.epoch.epoch, None);
        }
    }

    /// The same, but for what changes with each renewal and each commit.
    #[must_use]
    pub fn out_of_time(&self) -> Self {
        let blind = self.blind.map(|_| Instant(0));
        Self { renewal: None, pauses: RecentMaximum::default(), wal: None, blind, ..self.clone() }
    }

    /// Takes note that this standby leaves the leader.
    pub(in crate::decide) fn leave(&mut self) {
        self.left = true;
    }

    /// Whether it has.
    pub(in crate::decide) fn has_left(&self) -> bool {
        self.left
    }

    /// The newest renewal that it had seen then.
    pub fn left_after(&self) -> Option<RenewalId> {
        self.renewal.filter(|_| self.left).map(|renewal| RenewalId { epoch: self.epoch, version: renewal.version })
    }

    /// Whether there is no sign of life since the newest renewal.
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
