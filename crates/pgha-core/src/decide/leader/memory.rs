//! The state that a leader keeps between loop iterations.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::catch_up::CatchUp;
use super::failsafe_members::{self, FailsafeMembers};
use super::succession_memory::SuccessionMemory;
use crate::decide::recent_maximum::RecentMaximum;
use crate::decide::settings::Settings;
use crate::decide::stall::Stall;
use crate::lease::timing::{TOLERATED_DISTURBANCE, Timing};
use crate::observation::{Cluster, Dcs, Freezer, Observation, Postgres, Primary, Sender};
use crate::sync::{LaggingStandbys, SyncBarrier, UnfitStandbys, zones};
use crate::types::lsn::Lsn;
use crate::types::name::{NodeName, StreamName};
use crate::types::time::{Instant, Millis};

/// The part of the agent's memory that the leader's rules use.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LeaderMemory {
    /// See [`SyncBarrier`].
    pub sync_barrier: SyncBarrier,
    /// A write to `sync` was sent while the znode had this version. As long as it has, that write may still arrive,
    /// however old it is.
    pub sync_ordered: Option<i32>,
    /// A release of the leader lock was sent under this version of the epoch, and may still arrive.
    pub release_ordered: Option<i32>,
    /// The database roles that members need exist.
    pub prepared: bool,
    /// Since when Postgres is down or starting, if it has been the primary in this epoch.
    pub down_since: Option<Instant>,
    /// Standbys that were within `maximum_lag_on_failover` when Postgres last ran as the primary.
    pub recent_candidates: BTreeSet<NodeName>,
    /// When a renewal was last ordered.
    pub renewal_ordered: Option<Instant>,
    /// When failsafe promises were last requested.
    pub asked: Option<Instant>,
    /// Absent members that are listed in `failsafe`, and since when they are absent.
    pub failsafe_away: BTreeMap<NodeName, Instant>,
    /// The members whose promises are needed if ZooKeeper becomes unreachable.
    pub electorate: FailsafeMembers,
    /// Replication connections under a name that no member currently publishes, and when each appeared.
    pub strangers: BTreeMap<String, Instant>,
    /// Streaming standbys that have not confirmed all WAL: their positions, and since when those are unchanged.
    pub unconfirmed: BTreeMap<NodeName, Stall>,
    /// The primary's WAL position at the last observation, and whether it had advanced since the one before.
    pub written: Option<(Lsn, bool)>,
    /// When Postgres was first seen to be unresponsive. The query was sent a heartbeat earlier.
    pub mute_since: Option<Instant>,
    /// Until when load or a disturbance of other members explains that.
    pub mute_excused: Option<Instant>,
    /// When this leader was last paused or frozen, had missed several renewals, or recovered from a hang.
    pub disturbed: Option<Instant>,
    /// How long it has recently been unresponsive before it answered again.
    pub mute: RecentMaximum,
    /// A planned handover waits for a standby to replay its WAL.
    pub catch_up: Option<CatchUp>,
    /// A synchronous standby has failed during the running stop, so housekeeping continues until that ends.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replaces_standby: bool,
    /// Standbys whose priority does not count.
    pub lagging: LaggingStandbys,
    /// Standbys that should not be synchronous.
    #[serde(skip_serializing_if = "UnfitStandbys::is_empty")]
    pub unfit: UnfitStandbys,
    /// Since when commits need no standby outside the primary's zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confined_since: Option<Instant>,
    /// What this leader needs to pass the lock on if it cannot serve.
    #[serde(skip_serializing_if = "SuccessionMemory::is_empty")]
    pub succession: SuccessionMemory,
}

impl LeaderMemory {
    /// Records one observation. With `paused`, this agent was not running just before it.
    pub(in crate::decide) fn learn(&mut self, settings: &Settings, obs: &Observation, paused: bool) {
        let was_stopped = paused || obs.freezer == Freezer::Frozen;
        let is_unrenewed = unrenewed_for(obs) >= Millis(settings.timing.heartbeat.0 * 7 / 2);
        let was_hung = obs.postgres.primary().is_some()
            && self.mute_since.is_some_and(|since| obs.now.since(since) > settings.timing.heartbeat);
        if settings.rides_out() && obs.lease.is_some() && (was_stopped || is_unrenewed || was_hung) {
            self.disturbed = Some(obs.now);
        }
        let led = obs.lease.is_some_and(|lease| obs.data_dir_history.last_leader_epoch == Some(lease.epoch));
        self.down_since = (led && !obs.postgres.is_up()).then(|| self.down_since.unwrap_or(obs.now));
        if was_stopped {
            self.mute_since = None;
        }
        if obs.freezer != Freezer::Frozen {
            self.learn_silence(settings, obs);
        }
        self.replaces_standby &= obs.job.is_some();
        self.catch_up.take_if(|wait| !wait.is_current(obs));
        self.succession.learn(&settings.me, obs, self.disturbed == Some(obs.now));
        let primary = obs.postgres.primary();
        let last = self.written.map(|(flushed, _)| flushed);
        self.written = primary.map(|primary| (primary.flushed, last.is_some_and(|last| last != primary.flushed)));
        match (primary, &obs.dcs) {
            (None, _) => (self.unconfirmed, self.lagging, self.unfit, self.confined_since) = Default::default(),
            (Some(primary), Dcs::Seen(cluster)) => self.learn_senders(settings, primary, cluster, obs.now),
            // One failed link can cut the primary off from its standby and its ZooKeeper server at once. Until
            // ZooKeeper is reachable again, a standby is identified by its `application_name` alone.
            (Some(primary), Dcs::Silent { .. }) => {
                let claimed = |sender: &Sender| Some(StreamName::parse(&sender.name)?.member().clone());
                self.unconfirmed = unconfirmed(&self.unconfirmed, primary, claimed, obs.now);
            }
        }
        if let Dcs::Seen(cluster) = &obs.dcs {
            let away = cluster.failsafe.members.keys().filter(|name| !cluster.members.contains_key(*name));
            self.failsafe_away =
                away.map(|name| (name.clone(), self.failsafe_away.get(name).copied().unwrap_or(obs.now))).collect();
            self.electorate = failsafe_members::update(std::mem::take(&mut self.electorate), &settings.me, cluster);
        }
    }

    fn learn_silence(&mut self, settings: &Settings, obs: &Observation) {
        if let Postgres::Unresponsive { works, .. } = obs.postgres {
            let since = *self.mute_since.get_or_insert(obs.now);
            let is_tolerated = settings.rides_out() && obs.now.since(since) < TOLERATED_DISTURBANCE;
            // Members do not all recover at the same instant.
            let is_shared = self.disturbed == Some(obs.now)
                || self.is_renewal_unanswered(obs)
                || are_others_disturbed(settings, obs);
            let heartbeats = if is_shared { 3 } else { u64::from(works) };
            if is_tolerated && heartbeats > 0 {
                self.mute_excused =
                    self.mute_excused.max(Some(obs.now + Millis(settings.timing.heartbeat.0 * heartbeats)));
            }
            return;
        }
        let mute_since = self.mute_since.take().filter(|_| matches!(obs.postgres, Postgres::Running(_)));
        match mute_since {
            Some(since) => self.mute.lasted(obs.now, obs.now.since(since)),
            None => self.mute.pass(obs.now),
        }
    }

    /// Whether ZooKeeper has not acknowledged the last renewal that was ordered.
    pub(in crate::decide) fn is_renewal_unanswered(&self, obs: &Observation) -> bool {
        obs.lease.is_some_and(|lease| self.renewal_ordered > Some(lease.sent))
    }

    /// Until when an unresponsive Postgres may merely be busy. It gets one more query, and twice the time that it has
    /// recently needed, but at most `ttl`. If it visibly `works`, it gets `ttl`. `failover_delay` and an excuse extend that.
    pub(in crate::decide) fn busy_until(&self, timing: &Timing, works: bool) -> Option<Instant> {
        let least = if works { timing.ttl } else { timing.heartbeat };
        let wait = (self.mute.length() + self.mute.length()).clamp(least, timing.ttl).max(timing.failover_delay);
        Some(self.mute_since? + wait).max(self.mute_excused)
    }

    /// Records the progress of the standbys.
    fn learn_senders(&mut self, settings: &Settings, primary: &Primary, cluster: &Cluster, now: Instant) {
        self.unconfirmed = unconfirmed(&self.unconfirmed, primary, |sender| cluster.standby_at(sender).cloned(), now);
        let (zone, stalls) = (settings.zone.as_ref(), &self.unconfirmed);
        let is_stalled =
            |name: &NodeName| stalls.get(name).is_some_and(|it| now.since(it.since) >= settings.timing.heartbeat);
        self.lagging.update(cluster, primary, zone, is_stalled, now);
        let is_confined = zones::is_confined(zone, &cluster.sync, &cluster.members);
        self.confined_since = is_confined.then(|| self.confined_since.unwrap_or(now));
        self.unfit.update(cluster, now);
        let strangers = primary.senders.iter().filter(|sender| cluster.standby_at(sender).is_none());
        let since = |name: &String| self.strangers.get(name).copied().unwrap_or(now);
        self.strangers = strangers.map(|it| (it.name.clone(), since(&it.name))).collect();
        let most = cluster.settings().maximum_lag_on_failover;
        let is_near = |it: &&Sender| it.streaming && primary.flushed.ahead_of(it.flushed) <= most;
        let near = || primary.senders.iter().filter(is_near).filter_map(|sender| cluster.standby_at(sender));
        if !near().eq(&self.recent_candidates) {
            self.recent_candidates = near().cloned().collect();
        }
    }
}

/// The age of the latest renewal that ZooKeeper has acknowledged.
fn unrenewed_for(obs: &Observation) -> Millis {
    obs.lease.map_or(Millis(0), |lease| obs.now.since(lease.sent))
}

/// Whether ZooKeeper or all standbys are in trouble too. An unresponsive Postgres alone delays a renewal by one heartbeat.
fn are_others_disturbed(settings: &Settings, obs: &Observation) -> bool {
    let Dcs::Seen(cluster) = &obs.dcs else { return true };
    let mut standbys = cluster.members.iter().filter(|(name, it)| **name != settings.me && !it.nofailover).peekable();
    // The loop waits for a renewal, so it observes nothing while a slow one is under way.
    let renewal_took = obs.last_renewal.zip(obs.lease).map(|(renewal, lease)| renewal.seen.since(lease.sent));
    unrenewed_for(obs) > Millis(settings.timing.heartbeat.0 * 5 / 2)
        || renewal_took > Some(Millis(settings.timing.heartbeat.0 / 2))
        || standbys.peek().is_some() && standbys.all(|(_, standby)| !standby.can_lead)
}

fn unconfirmed(
    known: &BTreeMap<NodeName, Stall>,
    primary: &Primary,
    member: impl Fn(&Sender) -> Option<NodeName>,
    now: Instant,
) -> BTreeMap<NodeName, Stall> {
    let lags = |sender: &&Sender| {
        let position = primary.commit_position(sender);
        // A standby reports its flush position at once, but its replay position only if a commit waits for it. One that
        // was stalled then counts as stalled until it reports progress.
        let stood = || {
            let known = member(sender).and_then(|name| known.get(&name));
            known.is_some_and(|known| known.position == position)
        };
        let unreplayed = || position < primary.flushed && (primary.commits_wait || stood());
        sender.streaming && (sender.flushed < primary.flushed || unreplayed())
    };
    let behind = primary.senders.iter().filter(lags);
    let named = behind.filter_map(|sender| Some((member(sender)?, primary.commit_position(sender))));
    named
        .map(|(name, position)| {
            let since = known.get(&name).filter(|known| known.position == position).map_or(now, |known| known.since);
            (name, Stall { position, since })
        })
        .collect()
}
