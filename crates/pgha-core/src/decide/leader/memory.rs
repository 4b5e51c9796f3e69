//! What a leader remembers.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::catch_up::CatchUp;
use super::failsafe_members::{self, Electorate};
use crate::decide::recent_maximum::RecentMaximum;
use crate::decide::settings::Settings;
use crate::decide::stall::Stall;
use crate::lease::timing::Timing;
use crate::observation::{Cluster, Dcs, Observation, Postgres, Primary, Sender};
use crate::sync::{LaggingStandbys, SyncBarrier};
use crate::types::lsn::Lsn;
use crate::types::name::{NodeName, StreamName};
use crate::types::time::Instant;

/// What a leader remembers from one decision to the next.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Leading {
    /// See [`SyncBarrier`].
    pub sync_barrier: SyncBarrier,
    /// It has ordered a change of the synchronous record while that was of this version. As long as it is, that write may still
    /// arrive, however old it is.
    pub sync_ordered: Option<i32>,
    /// It has ordered its release under this version of the epoch. That write may still arrive.
    pub release_ordered: Option<i32>,
    /// The roles that members need are there.
    pub prepared: bool,
    /// Since when Postgres is down or starting under a leadership that it has served under.
    pub down_since: Option<Instant>,
    /// Standbys that were near enough to take over when Postgres last served as the primary.
    pub recent_candidates: BTreeSet<NodeName>,
    /// When members were last asked for their word (failsafe mode).
    pub asked: Option<Instant>,
    /// Members on record for failsafe mode that are away, and since when they are.
    pub failsafe_away: BTreeMap<NodeName, Instant>,
    /// In failsafe mode: whom it needs, should ZooKeeper go silent.
    pub electorate: Electorate,
    /// Connections under names that the standbys of members have had, or are about to announce, and since when they are there.
    pub strangers: BTreeMap<String, Instant>,
    /// Standbys that stream and have not confirmed all that a primary has: how far each was, and since when it has not got on.
    pub unconfirmed: BTreeMap<NodeName, Stall>,
    /// How far the WAL of a primary was at the last look, and whether it had got on since the one before that.
    pub written: Option<(Lsn, bool)>,
    /// When Postgres first answered nothing. It was asked a heartbeat before.
    pub mute_since: Option<Instant>,
    /// How long it has done so and then answered.
    pub mute: RecentMaximum,
    /// A planned handover waits for a standby to replay its WAL.
    pub catch_up: Option<CatchUp>,
    /// Standbys whose priority does not count.
    pub lagging: LaggingStandbys,
}

impl Leading {
    /// Takes note of what is seen.
    pub(in crate::decide) fn learn(&mut self, settings: &Settings, obs: &Observation) {
        let led = obs.lease.is_some_and(|lease| obs.data_dir_history.last_leader_epoch == Some(lease.epoch));
        self.down_since = (led && !obs.postgres.is_up()).then(|| self.down_since.unwrap_or(obs.now));
        self.learn_silence(obs);
        self.catch_up.take_if(|wait| !wait.is_current(obs));
        let primary = obs.postgres.primary();
        let last = self.written.map(|(flushed, _)| flushed);
        self.written = primary.map(|primary| (primary.flushed, last.is_some_and(|last| last != primary.flushed)));
        match (primary, &obs.dcs) {
            (None, _) => (self.unconfirmed, self.lagging) = (BTreeMap::new(), LaggingStandbys::default()),
            (Some(primary), Dcs::Seen(cluster)) => self.learn_senders(primary, cluster, obs.now),
            // A cut link between two hosts can cost the primary its standby and its ZooKeeper server at once. Its standbys' names say
            // whose they are, until ZooKeeper does again.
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

    fn learn_silence(&mut self, obs: &Observation) {
        if matches!(obs.postgres, Postgres::Unresponsive { .. }) {
            self.mute_since.get_or_insert(obs.now);
            return;
        }
        let mute_since = self.mute_since.take().filter(|_| matches!(obs.postgres, Postgres::Running(_)));
        match mute_since {
            Some(since) => self.mute.lasted(obs.now, obs.now.since(since)),
            None => self.mute.pass(obs.now),
        }
    }

    /// Until when a Postgres that answers nothing may be busy. It is asked once more, and has twice as long as it has needed lately, but no
    /// more than a lease. That is what it has where it `works`.
    pub(in crate::decide) fn busy_until(&self, timing: &Timing, works: bool) -> Option<Instant> {
        let least = if works { timing.ttl } else { timing.heartbeat };
        Some(self.mute_since? + (self.mute.length() + self.mute.length()).clamp(least, timing.ttl))
    }

    /// Who streams from a primary, and how well.
    fn learn_senders(&mut self, primary: &Primary, cluster: &Cluster, now: Instant) {
        self.unconfirmed = unconfirmed(&self.unconfirmed, primary, |sender| cluster.standby_at(sender).cloned(), now);
        self.lagging.update(cluster, primary, now);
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

fn unconfirmed(
    known: &BTreeMap<NodeName, Stall>,
    primary: &Primary,
    member: impl Fn(&Sender) -> Option<NodeName>,
    now: Instant,
) -> BTreeMap<NodeName, Stall> {
    let lags = |sender: &&Sender| {
        let position = primary.commit_position(sender);
        // A standby tells what it has on disk at once, and what it has replayed only where a commit waits for that. One that
        // stood still then goes on doing so until it tells of more.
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
