//! What a leader remembers.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::super::recent_maximum::Longest;
use super::super::settings::Settings;
use super::super::stall::Stall;
use super::catch_up::CatchUp;
use crate::lease::timing::Timing;
use crate::observation::{Cluster, Dcs, Observation, Postgres, Primary, Sender};
use crate::sync::SyncBarrier;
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
    pub mute: Longest,
    /// A planned handover waits for a standby to replay its WAL.
    pub catch_up: Option<CatchUp>,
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
            (None, _) => self.unconfirmed.clear(),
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
            self.electorate = electorate(std::mem::take(&mut self.electorate), &settings.me, cluster);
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

fn electorate(known: Electorate, me: &NodeName, cluster: &Cluster) -> Electorate {
    match &cluster.leader {
        Some(leader) if leader.is_my_session => {
            // Once one of the orders has come about, the others are for a version that is gone.
            let ordered = known.ordered.filter(|(version, _)| *version == cluster.failsafe.version);
            let mut recorded = known.recorded;
            if !recorded.iter().eq(cluster.failsafe.members.keys()) {
                recorded = cluster.failsafe.members.keys().cloned().collect();
            }
            Electorate {
                on: cluster.settings().failsafe_mode,
                recorded,
                lifted: known.lifted && ordered.is_some(),
                ordered,
            }
        }
        // Nobody has led since, so nobody has written it since.
        None if cluster.epoch.leader.as_ref() == Some(me) => known,
        _ => Electorate::default(),
    }
}

/// The members that might take over from a leader that ZooKeeper does not answer any more.
///
/// Only leaders write the record, one write at a time, and ZooKeeper shows a session what it has written itself: what a
/// leader has seen and what it has ordered since is all that can be there.
///
/// What another version has added to it is not passed over: it may name a member more.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Electorate {
    /// Failsafe mode is on.
    pub on: bool,
    /// The record as last seen.
    pub recorded: BTreeSet<NodeName>,
    /// What was ordered since, while the record was of this version: any of it may be the one that counts.
    pub ordered: Option<(Option<i32>, BTreeSet<NodeName>)>,
    /// One of the orders was for nobody: then anybody may lead.
    pub lifted: bool,
}

impl Electorate {
    /// Whether nothing is known: not before ZooKeeper has shown a leader its own leadership.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Everybody who might lead; `None` where that may be anybody.
    pub(in crate::decide) fn everybody(&self) -> Option<BTreeSet<NodeName>> {
        let ordered = self.ordered.iter().flat_map(|(_, members)| members);
        let known = self.on && !self.recorded.is_empty() && !self.lifted;
        known.then(|| self.recorded.iter().chain(ordered).cloned().collect())
    }

    /// An order goes out while the record has this version.
    pub(in crate::decide) fn order(&mut self, version: Option<i32>, members: &BTreeSet<NodeName>) {
        self.lifted |= members.is_empty();
        self.ordered.get_or_insert((version, BTreeSet::new())).1.extend(members.iter().cloned());
    }
}
