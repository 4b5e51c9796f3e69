//! The state of the leader election: whether the leader lock is vacant, and when the leader's lease expires.

use serde::{Deserialize, Serialize};

use super::evidence::Evidence;
use crate::decide::early_failover::failure_detector::FailureDetector;
use crate::decide::settings::Settings;
use crate::observation::{Attachment, Cluster, Dcs, Leader, Observation};
use crate::types::lsn::Lsn;
use crate::types::name::{Epoch, NodeName};
use crate::types::time::{Instant, Millis};
use crate::wire::Initialize;

/// An idle Postgres process has handled a reload within this time.
const RELOAD_TIME: Millis = Millis(200);

/// The part of the agent's memory that the election rules use.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ElectionMemory {
    /// Since when ZooKeeper has been reachable without interruption.
    pub answered_since: Option<Instant>,
    /// When the leader lock was last seen to be held.
    pub leader_seen: Option<Instant>,
    /// Since when the leader lock is vacant.
    pub vacant_since: Option<Instant>,
    /// The epoch before the vacancy.
    pub vacant_after: Option<Epoch>,
    /// The version of the request in `failover` when this member last tried to take the lock. That request's candidate
    /// has had its chance.
    pub taken_with: Option<i32>,
    /// That request overrode the checks for missing WAL.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub was_forced: bool,
    /// Since when a client session blocks the replay of a standby that has no upstream.
    pub blocked_since: Option<Instant>,
    /// The local standby has disconnected from its upstream.
    pub detachment: Option<Detachment>,
    /// The leader for which this member is a synchronous standby, as last read from ZooKeeper. This member may take
    /// over from it before its lease expires.
    pub bound_to: Option<NodeName>,
    /// Whether that leader is alive.
    #[serde(rename = "signs")]
    pub failure_detector: FailureDetector,
    /// Whether the leader's silence counts against it.
    pub evidence: Evidence,
    /// This member has won an election, and has yet to get the WAL that other standbys have beyond its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wal_fetch: Option<WalFetch>,
}

/// The progress of an elected standby that fetches WAL from another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalFetch {
    /// When the leader lock became vacant. A position from before may be too low.
    pub vacant_since: Instant,
    /// When this member first queried the others.
    pub begun: Option<Instant>,
    /// The position that it streams to.
    pub target: Option<Lsn>,
}

/// The progress of disconnecting a standby from its upstream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Detachment {
    /// When it was first seen to be disconnected.
    pub since: Instant,
    /// It was still disconnected after every process had had time to reload.
    pub complete: bool,
}

impl ElectionMemory {
    /// Records one observation. With `slept`, the previous one is so old that the leader may have changed since. With
    /// `paused`, this agent was not running just before it.
    pub(in crate::decide) fn learn(&mut self, settings: &Settings, obs: &Observation, slept: bool, paused: bool) {
        self.evidence.learn(settings, obs, paused);
        self.answered_since.take_if(|_| slept);
        self.learn_attachment(obs);
        let mut votes = false;
        if let Dcs::Seen(cluster) = &obs.dcs {
            let leader = cluster.leader.as_ref().filter(|leader| leader.name != settings.me);
            let leader = leader.filter(|leader| Self::joins_early_failover(settings, obs, cluster, leader));
            // A pause does not cancel a takeover that is in flight.
            votes = leader.is_some() && cluster.sync.quorum > 0;
            self.bound_to = leader.filter(|_| !cluster.settings().pause).map(|leader| leader.name.clone());
        }
        self.failure_detector.learn(&settings.timing, obs, self.bound_to.as_ref(), votes, paused);
        let Dcs::Seen(cluster) = &obs.dcs else {
            (self.answered_since, self.vacant_since) = (None, None);
            return;
        };
        self.answered_since.get_or_insert(obs.now);
        if cluster.leader.is_some() {
            self.leader_seen = Some(obs.now);
        }
        self.wal_fetch = self.wal_fetch.filter(|_| cluster.leader.as_ref().is_some_and(|leader| leader.is_my_session));
        // The next request is a different one, even if the znode's version has restarted by then.
        self.taken_with = self.taken_with.filter(|_| !cluster.failover.is_empty());
        // A vacancy that ended and began again between two observations is a new one.
        let since = self.vacant_since.filter(|_| self.vacant_after == Some(cluster.epoch.epoch));
        self.vacant_since = self.is_vacant(settings, obs, cluster).then(|| since.unwrap_or(obs.now));
        self.vacant_after = Some(cluster.epoch.epoch);
    }

    /// Records whether the local standby has disconnected from its upstream.
    fn learn_attachment(&mut self, obs: &Observation) {
        let attachment = obs.postgres.standby().map(|standby| standby.attachment);
        // Its replay waits for a client session.
        let blocked = attachment == Some(Attachment::Blocked);
        self.blocked_since = blocked.then(|| self.blocked_since.unwrap_or(obs.now));
        self.detachment = match attachment {
            None | Some(Attachment::Attached | Attachment::Blocked) => None,
            Some(Attachment::Detaching) => self.detachment,
            Some(Attachment::Detached) => {
                let since = self.detachment.map_or(obs.now, |detachment| detachment.since);
                let complete = self.is_detached() || obs.now.since(since) >= RELOAD_TIME;
                Some(Detachment { since, complete })
            }
        };
    }

    /// Whether the standby has definitively disconnected, so it confirms nothing more to its former upstream.
    pub fn is_detached(&self) -> bool {
        self.detachment.is_some_and(|detachment| detachment.complete)
    }

    /// Whether the lock may be taken: it is free, its lease has expired, or the leader has failed and cannot
    /// acknowledge commits without the standbys that take over. A leader that may be recovering from a disturbance is waited for.
    pub(in crate::decide) fn is_vacant(&self, settings: &Settings, obs: &Observation, cluster: &Cluster) -> bool {
        let is_excused = || self.evidence.excused_until(settings, obs).is_some();
        let lapsed = || self.has_lapsed(settings, obs, cluster) && !self.evidence.needs_probe(settings, obs);
        match &cluster.leader {
            Some(leader) => {
                let made = matches!(cluster.initialize, Initialize::Done(_));
                leader.name != settings.me
                    && made
                    && cluster.epoch.version.is_some()
                    && (lapsed() || self.is_lost(settings, obs, leader))
                    && !is_excused()
            }
            None => is_free(&settings.me, cluster) || lapsed() && !is_excused(),
        }
    }

    /// Whether the lease of the current or last leader has certainly expired.
    pub(in crate::decide) fn has_lapsed(&self, settings: &Settings, obs: &Observation, cluster: &Cluster) -> bool {
        self.lapses_at(settings, obs, cluster).is_some_and(|at| obs.now >= at)
    }

    /// Whether this standby takes part in an early failover: it is one of the synchronous standbys without which the
    /// leader cannot acknowledge a commit.
    fn joins_early_failover(settings: &Settings, obs: &Observation, cluster: &Cluster, leader: &Leader) -> bool {
        let (sync, config) = (&cluster.sync, cluster.settings());
        let is_on_record = sync.leader.as_ref() == Some(&leader.name) && sync.standbys.contains(&settings.me);
        let is_bound = obs.promise.as_ref().is_some_and(|promise| promise.holds(obs.now));
        cluster.is_synchronous() && config.early_failover && is_on_record && !sync.unreadable && !is_bound
    }

    /// Whether this standby considers the leader failed, although its lease may still be valid.
    pub(super) fn is_lost(&self, settings: &Settings, obs: &Observation, leader: &Leader) -> bool {
        self.failure_detector.has_failed(obs)
            && self.misses_renewal(settings, obs)
            && self.bound_to.as_ref() == Some(&leader.name)
    }

    /// Whether this standby has disconnected from a leader that may be alive, and must not reconnect yet.
    pub fn has_left(&self) -> bool {
        self.failure_detector.has_left()
    }

    /// The wait before an early failover, if this member takes part in one.
    pub fn patience(&self, settings: &Settings) -> Option<Millis> {
        self.bound_to.as_ref().map(|_| self.failure_detector.timeout(&settings.timing))
    }

    /// When to probe the leader for an early failover, unless it renews its lease first.
    pub(in crate::decide) fn asks_at(&self, settings: &Settings, obs: &Observation) -> Option<Instant> {
        self.bound_to.as_ref()?;
        Some(obs.last_renewal?.seen + self.failure_detector.probe_delay(&settings.timing))
    }

    /// When the leader's next renewal becomes overdue.
    fn misses_at(&self, settings: &Settings, obs: &Observation) -> Option<Instant> {
        self.bound_to.as_ref()?;
        Some(obs.last_renewal?.seen + self.failure_detector.timeout(&settings.timing))
    }

    /// Whether the leader's next renewal is overdue.
    pub(in crate::decide) fn misses_renewal(&self, settings: &Settings, obs: &Observation) -> bool {
        self.misses_at(settings, obs).is_some_and(|at| obs.now >= at)
    }

    /// The time until the next of these deadlines, while another member is the leader.
    pub(in crate::decide) fn next_wakeup(&self, settings: &Settings, obs: &Observation, cluster: &Cluster) -> Millis {
        let lapses = self.lapses_at(settings, obs, cluster);
        let probe = self.evidence.watched(settings, obs).map(|(_, due)| due);
        let times = [
            lapses,
            probe,
            self.evidence.excused_until(settings, obs),
            self.asks_at(settings, obs),
            self.misses_at(settings, obs),
        ];
        let next = times.into_iter().flatten().filter(|at| *at > obs.now).min();
        next.map_or(Millis(u64::MAX), |at| at.since(obs.now))
    }

    /// When another member's lease counts as expired, unless it is renewed.
    ///
    /// In asynchronous mode, a leader that shared this member's ZooKeeper outage gets time to return, because only it
    /// has all commits. A synchronous standby has them too, and need not wait.
    pub(super) fn lapses_at(&self, settings: &Settings, obs: &Observation, cluster: &Cluster) -> Option<Instant> {
        let timing = &settings.timing;
        let answered = self.answered_since?;
        if cluster.leader.is_none() {
            // Its session has expired, so it gets no extra time. If the epoch was deleted too, the latest renewal
            // cannot be attributed to a leader.
            let seen = || self.leader_seen.unwrap_or(answered).max(answered);
            let heard = obs.last_renewal.map_or_else(seen, |last_renewal| last_renewal.seen);
            return Some(heard + timing.eviction());
        }
        let synchronous = cluster.settings().is_synchronous() && cluster.sync.leader.is_some();
        let grace = if synchronous { Millis(0) } else { timing.heartbeat + timing.heartbeat };
        Some((answered + grace).max(obs.last_renewal?.seen + timing.eviction()))
    }
}

/// Whether the lock is free and no earlier lease can be valid, because it was released or was this member's own. If the
/// znode was deleted, its holder may still be serving.
pub(in crate::decide) fn is_free(me: &NodeName, cluster: &Cluster) -> bool {
    let made = matches!(cluster.initialize, Initialize::Done(_));
    cluster.leader.is_none() && (!made || cluster.epoch.released || cluster.epoch.leader.as_ref() == Some(me))
}
