//! What a member remembers of who leads: whether anybody does, and until when.

use serde::{Deserialize, Serialize};

use crate::decide::early_failover::failure_detector::FailureDetector;
use crate::decide::settings::Settings;
use crate::observation::{Attachment, Cluster, Dcs, Leader, Observation};
use crate::types::name::{Epoch, NodeName};
use crate::types::time::{Instant, Millis};
use crate::wire::Initialize;

/// A signal has reached a process that waits, and was acted on, within this.
const RELOAD_TIME: Millis = Millis(200);

/// What a member that may have to lead remembers from one decision to the next.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Candidate {
    /// Since when ZooKeeper has answered every time.
    pub answered_since: Option<Instant>,
    /// When a leader was last on record.
    pub leader_seen: Option<Instant>,
    /// Since when nobody leads.
    pub vacant_since: Option<Instant>,
    /// After which leadership.
    pub vacant_after: Option<Epoch>,
    /// The request that was there when this member last reached for the leadership, by its version: whoever was asked to
    /// take over has had his turn.
    pub taken_with: Option<i32>,
    /// Since when the replay of a standby that streams from nobody waits for a client session.
    pub blocked_since: Option<Instant>,
    /// The local standby streams from nobody any more.
    pub detachment: Option<Detachment>,
    /// The leader that can acknowledge nothing without this member and its like, as ZooKeeper last showed it: this member may take over
    /// from it before its lease is over.
    pub bound_to: Option<NodeName>,
    /// What is seen of that leader's life.
    pub signs: FailureDetector,
}

/// A standby was told to stream from nobody.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Detachment {
    /// Since when it has been seen free.
    pub since: Instant,
    /// It was again, after every process had the time to be told.
    pub complete: bool,
}

impl Candidate {
    /// Takes note of what is seen. `slept`: nobody has looked for as long as a leadership may take to change.
    pub(in crate::decide) fn learn(&mut self, settings: &Settings, obs: &Observation, slept: bool) {
        self.answered_since.take_if(|_| slept);
        self.learn_attachment(obs);
        let mut votes = false;
        if let Dcs::Seen(cluster) = &obs.dcs {
            let leader = cluster.leader.as_ref().filter(|leader| leader.name != settings.me);
            let leader = leader.filter(|leader| Self::has_a_say(settings, obs, cluster, leader));
            // A pause does not end a bid that is on its way.
            votes = leader.is_some() && cluster.sync.quorum > 0;
            self.bound_to = leader.filter(|_| !cluster.settings().pause).map(|leader| leader.name.clone());
        }
        self.signs.learn(&settings.timing, obs, self.bound_to.as_ref(), votes);
        let Dcs::Seen(cluster) = &obs.dcs else {
            (self.answered_since, self.vacant_since) = (None, None);
            return;
        };
        self.answered_since.get_or_insert(obs.now);
        if cluster.leader.is_some() {
            self.leader_seen = Some(obs.now);
        }
        // The next one is another, though the znode may count anew by then.
        self.taken_with = self.taken_with.filter(|_| !cluster.failover.is_empty());
        // A vacancy that ended and began anew while nobody looked is another one.
        let since = self.vacant_since.filter(|_| self.vacant_after == Some(cluster.epoch.epoch));
        self.vacant_since = self.is_vacant(settings, obs, cluster).then(|| since.unwrap_or(obs.now));
        self.vacant_after = Some(cluster.epoch.epoch);
    }

    /// Whether the local standby has left whom it streamed from, as it was told.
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

    /// Whether the standby has left whom it streamed from: nothing more is confirmed to that one.
    pub fn is_detached(&self) -> bool {
        self.detachment.is_some_and(|detachment| detachment.complete)
    }

    /// Nobody leads, or somebody does on paper: its lease is over, or it is lost and can acknowledge nothing without those that are
    /// about to take over.
    pub(in crate::decide) fn is_vacant(&self, settings: &Settings, obs: &Observation, cluster: &Cluster) -> bool {
        let lapsed = || self.has_lapsed(settings, obs, cluster);
        match &cluster.leader {
            Some(leader) => {
                let made = matches!(cluster.initialize, Initialize::Done(_));
                leader.name != settings.me
                    && made
                    && cluster.epoch.version.is_some()
                    && (lapsed() || self.is_lost(settings, obs, leader))
            }
            None => is_free(&settings.me, cluster) || lapsed(),
        }
    }

    /// Whether the lease of whoever leads, or led, must be over.
    pub(super) fn has_lapsed(&self, settings: &Settings, obs: &Observation, cluster: &Cluster) -> bool {
        self.lapses_at(settings, obs, cluster).is_some_and(|at| obs.now >= at)
    }

    /// Whether this standby has a say in who takes over from a leader whose lease may hold: it has confirmed whatever that has
    /// acknowledged, and the leader can acknowledge nothing without it and its like.
    fn has_a_say(settings: &Settings, obs: &Observation, cluster: &Cluster, leader: &Leader) -> bool {
        let (sync, config) = (&cluster.sync, cluster.settings());
        let is_on_record = sync.leader.as_ref() == Some(&leader.name) && sync.standbys.contains(&settings.me);
        let is_bound = obs.promise.as_ref().is_some_and(|promise| promise.holds(obs.now));
        config.is_synchronous() && config.early_failover && is_on_record && !sync.unreadable && !is_bound
    }

    /// Whether a leader is lost although its lease may hold, as far as this standby has a say in that.
    pub(super) fn is_lost(&self, settings: &Settings, obs: &Observation, leader: &Leader) -> bool {
        self.signs.has_failed(obs) && self.misses_renewal(settings, obs) && self.bound_to.as_ref() == Some(&leader.name)
    }

    /// Whether this standby has left a leader that may live, and must not stream from it again yet.
    pub fn has_left(&self) -> bool {
        self.signs.has_left()
    }

    /// How long a renewal of a leader's lease may be missing until this member takes it for lost, if nothing else is heard of it.
    pub fn patience(&self, settings: &Settings) -> Option<Millis> {
        self.bound_to.as_ref().map(|_| self.signs.timeout(&settings.timing))
    }

    /// When to ask a leader whether it lives, unless it renews its lease before.
    pub(in crate::decide) fn asks_at(&self, settings: &Settings, obs: &Observation) -> Option<Instant> {
        self.bound_to.as_ref()?;
        Some(obs.last_renewal?.seen + self.signs.probe_delay(&settings.timing))
    }

    /// From when on the next renewal of a leader is missing that may be lost.
    fn misses_at(&self, settings: &Settings, obs: &Observation) -> Option<Instant> {
        self.bound_to.as_ref()?;
        Some(obs.last_renewal?.seen + self.signs.timeout(&settings.timing))
    }

    /// Whether it is.
    pub(in crate::decide) fn misses_renewal(&self, settings: &Settings, obs: &Observation) -> bool {
        self.misses_at(settings, obs).is_some_and(|at| obs.now >= at)
    }

    /// How long nothing follows from the passing of time alone, where another member leads.
    pub(in crate::decide) fn next_wakeup(&self, settings: &Settings, obs: &Observation, cluster: &Cluster) -> Millis {
        let lapses = self.lapses_at(settings, obs, cluster);
        let times = [lapses, self.asks_at(settings, obs), self.misses_at(settings, obs)];
        let next = times.into_iter().flatten().filter(|at| *at > obs.now).min();
        next.map_or(Millis(u64::MAX), |at| at.since(obs.now))
    }

    /// When the leadership of another counts as vacant if nothing more is heard of it.
    ///
    /// Where commits do not wait, a leader that was without ZooKeeper, as this member was, has time to come back: it has all of
    /// them. A synchronous standby has them too, and need not wait.
    pub(in crate::decide) fn lapses_at(
        &self,
        settings: &Settings,
        obs: &Observation,
        cluster: &Cluster,
    ) -> Option<Instant> {
        let timing = &settings.timing;
        let answered = self.answered_since?;
        if cluster.leader.is_none() {
            // Its session is gone, and with it the time that it had to come back. Where somebody has deleted the epoch as well
            // nobody can tell whose sign of life the newest is.
            let seen = || self.leader_seen.unwrap_or(answered).max(answered);
            let heard = obs.last_renewal.map_or_else(seen, |last_renewal| last_renewal.seen);
            return Some(heard + timing.eviction());
        }
        let synchronous = cluster.settings().is_synchronous() && cluster.sync.leader.is_some();
        let grace = if synchronous { Millis(0) } else { timing.heartbeat + timing.heartbeat };
        Some((answered + grace).max(obs.last_renewal?.seen + timing.eviction()))
    }
}

/// Nobody holds the leadership, and nobody's lease from an earlier one can still run: that was given back, or was this
/// member's own. Where somebody has deleted the znode its holder may serve on, and not know yet.
pub(in crate::decide) fn is_free(me: &NodeName, cluster: &Cluster) -> bool {
    let made = matches!(cluster.initialize, Initialize::Done(_));
    cluster.leader.is_none() && (!made || cluster.epoch.released || cluster.epoch.leader.as_ref() == Some(me))
}
