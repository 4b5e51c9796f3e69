//! The cluster's state in ZooKeeper: leader, members, settings and replication state.

use std::sync::Arc;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::history::History;
use super::primary::{Primary, Sender};
use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::{Epoch, NodeName, SlotName, StreamName, ZoneName};
use crate::types::time::Instant;
use crate::wire::site;
use crate::wire::{
    ClusterConfig, ClusterSettings, Document, EpochRecord, FailoverRequest, FailsafeRecord, Initialize, PermanentSlot,
    RestoreRecord, Status, SyncRecord, Unreachable,
};
use crate::wire::{Mode, SiteRecord, UpgradeRecord};

/// ZooKeeper, as far as it answers.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Dcs {
    /// Read just now, over a connected session.
    Seen(Arc<Cluster>),
    /// No answer; nothing may be written.
    Silent {
        /// When it last answered (or when the agent started).
        since: Instant,
    },
}

/// The znodes of the cluster.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Cluster {
    /// The leadership on record.
    pub epoch: Document<EpochRecord>,
    /// The owner of the `leader` znode.
    pub leader: Option<Leader>,
    /// How far the making of the cluster has come.
    pub initialize: Initialize,
    /// Cluster-wide settings; `None` before the first leader wrote them. Where their znode is gone or garbage they are what this
    /// member knew last.
    pub config: Document<Option<ClusterConfig>>,
    /// The synchronous standbys on record.
    pub sync: Document<SyncRecord>,
    /// A switchover or failover that somebody asked for.
    pub failover: Document<FailoverRequest>,
    /// The members that may lead, where failsafe mode is or was on.
    pub failsafe: Document<FailsafeRecord>,
    /// How far the leader was when it last renewed.
    pub status: Document<Status>,
    /// The members that are alive.
    pub members: BTreeMap<NodeName, Member>,
    /// The timelines of the cluster, and who began each.
    pub history: Arc<History>,
    /// The current or most recent restore.
    pub restore: Document<Option<RestoreRecord>>,
    /// The mode of a cluster that has had another site. If the znode is lost, it is what this member may assume.
    pub site: Document<Option<SiteRecord>>,
    /// The current or most recent major upgrade.
    pub upgrade: Document<Option<UpgradeRecord>>,
}

impl Cluster {
    /// Whether the leader is a primary or a standby leader.
    pub fn mode(&self) -> Mode {
        self.site.as_ref().map_or(Mode::Primary, |site| site.mode)
    }

    /// The cluster-wide settings; before the first leader has written them, synchronous mode is taken to be off.
    pub fn settings(&self) -> &ClusterSettings {
        static UNWRITTEN: ClusterSettings = ClusterSettings::UNWRITTEN;
        self.config.as_ref().map_or(&UNWRITTEN, ClusterConfig::settings)
    }

    /// Whether `sync` decides elections. In a standby cluster, WAL positions alone do.
    pub fn is_synchronous(&self) -> bool {
        self.settings().is_synchronous() && !self.mode().is_standby()
    }

    /// Whether an election may need this member's vote, as with quorum commit.
    pub fn is_voter(&self, name: &NodeName) -> bool {
        self.is_synchronous() && self.sync.quorum > 0 && self.sync.standbys.contains(name)
    }

    /// Whether a pause suspends elections. An operator who promotes a site wants its best member.
    pub fn is_election_paused(&self) -> bool {
        self.settings().pause && self.mode() != Mode::Promoting
    }

    /// [`History::next_timeline`], among the IDs of this site.
    pub fn next_timeline(&self, timeline: Timeline) -> Timeline {
        let next = self.history.next_timeline(timeline);
        self.site.as_ref().map_or(next, |site| site.parity.timeline_from(next))
    }

    /// The change of leader that is due, and the version of its znode. `now`: the time of day.
    pub fn request(&self, now: Timestamp) -> Option<(&FailoverRequest, i32)> {
        let is_due = self.failover.scheduled_at.as_ref().is_none_or(|time| time.at <= now);
        let version = self.failover.version.filter(|_| is_due && !self.failover.is_empty())?;
        Some((&self.failover, version))
    }

    /// The timeline that the last restore began, unless a forced failover has left it since.
    pub fn restored_timeline(&self) -> Option<Timeline> {
        let restored = self.restore.as_ref()?.restored?;
        (self.history.timeline() == restored || self.history.switches.end_of(restored).is_some()).then_some(restored)
    }

    /// Permanent slots of clients. A slot with a member's slot name stays that member's: a physical entry makes it one of
    /// [`Self::permanent_member_slots`], and a logical entry is ignored. The other site is a client of a primary site.
    pub fn permanent_slots(&self) -> BTreeMap<&SlotName, &PermanentSlot> {
        static SITE: LazyLock<SlotName> = LazyLock::new(site::slot);
        let is_free = |(slot, _): &(&SlotName, &PermanentSlot)| !self.status.is_of_a_member(slot, self.members.keys());
        let feeds_site = self.site.as_ref().is_some_and(|site| site.paired && !site.mode.is_standby());
        let of_site = feeds_site.then(|| (&*SITE, &PermanentSlot::Physical));
        self.settings().slots.iter().filter(is_free).chain(of_site).collect()
    }

    /// Slots of members, present or absent, that the setting `slots` exempts from `member_slots_ttl`.
    ///
    /// Unlike for other permanent slots the leader does not publish their `restart_lsn`: under a member's name `status` holds what
    /// that member has confirmed, and failovers rely on it.
    pub fn permanent_member_slots(&self) -> impl Iterator<Item = &SlotName> {
        let physical = self.settings().slots.iter().filter(|(_, kind)| **kind == PermanentSlot::Physical);
        physical.map(|(slot, _)| slot).filter(|slot| self.status.is_of_a_member(slot, self.members.keys()))
    }

    /// The member whose standby is at the other end of this connection: the one that has announced its name. Nobody else's
    /// confirmations count for a member.
    pub fn standby_at(&self, sender: &Sender) -> Option<&NodeName> {
        let is_its = |(name, member): &(&NodeName, &Member)| {
            let announced = |stream: &StreamName| stream.as_str() == sender.name && stream.member() == *name;
            member.stream.as_ref().is_some_and(announced)
        };
        self.members.iter().find(is_its).filter(|_| !sender.borrowed).map(|(name, _)| name)
    }

    /// What a leader on `timeline` that finds `positions` says of its slots. A standby on record stays bound to what it has
    /// confirmed, also while it is away, or back with less.
    pub fn positions_from(
        &self,
        timeline: Timeline,
        positions: impl IntoIterator<Item = (SlotName, Lsn)>,
    ) -> BTreeMap<SlotName, Lsn> {
        let recorded = self.sync.standbys.iter().filter(|_| self.status.timeline == Some(timeline)).map(NodeName::slot);
        let bound = recorded.filter_map(|slot| self.status.slots.get(&slot).map(|position| (slot, *position)));
        let mut furthest = BTreeMap::<SlotName, Lsn>::new();
        for (slot, position) in positions.into_iter().chain(bound) {
            let known = furthest.entry(slot).or_insert(position);
            *known = position.max(*known);
        }
        furthest
    }

    /// What a member had confirmed to the leader, or as the leader had flushed, by the last renewal.
    pub fn confirmed_by(&self, member: &NodeName) -> Option<Lsn> {
        self.status.slots.iter().find(|(slot, _)| member.owns(slot)).map(|(_, position)| *position)
    }

    /// The same, where the member's WAL, which ends at `position` of `timeline`, lacks more than `torn_tail_bytes` of that. What it
    /// has flushed it does not lose, unless its disk was replaced, or its host restored from a copy: its word is worth nothing
    /// before it has caught up again.
    pub fn lacks(&self, member: &NodeName, timeline: Timeline, position: Lsn, torn_tail_bytes: u64) -> Option<Lsn> {
        let confirmed = self.confirmed_by(member)?;
        let same = self.status.timeline.is_some_and(|on| timeline <= on);
        (same && confirmed.ahead_of(position) > torn_tail_bytes).then_some(confirmed)
    }

    /// Whether the member itself or all others find it unreachable. The report of one other member may be due to that member.
    pub fn unreachable(&self, member: &NodeName) -> Option<Unreachable> {
        if let Some(own) = self.members.get(member).and_then(|it| it.unreachable.get(member)) {
            return Some(*own);
        }
        let mut others = self.members.iter().filter(|(name, _)| *name != member);
        others.try_fold(None, |worst, (_, other)| Some(Some(*other.unreachable.get(member)?).max(worst)))?
    }
}

/// Owner of the `leader` znode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leader {
    /// Its name.
    pub name: NodeName,
    /// The znode belongs to the session of the process that looks.
    pub is_my_session: bool,
}

/// A member's own znode, as far as decisions need it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    /// It says that it runs as primary.
    pub is_primary: bool,
    /// It is the standby leader, and streams from the source.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follows_source: bool,
    /// Its Postgres answers queries.
    pub is_running: bool,
    /// It has no data.
    pub is_empty: bool,
    /// Its timeline.
    pub timeline: Option<Timeline>,
    /// As primary it has not yet written the checkpoint that `pg_rewind` needs to see its timeline.
    pub checkpoint_pending: bool,
    /// Tag `nofailover`.
    pub nofailover: bool,
    /// Tag `nosync`.
    pub nosync: bool,
    /// Tag `failover_priority`.
    pub failover_priority: u32,
    /// Tag `sync_priority`.
    pub sync_priority: u32,
    /// Tag `replicatefrom`: the member that it streams from in place of the leader.
    pub replicatefrom: Option<NodeName>,
    /// Tag `nostream`: it lives on the archive alone.
    pub nostream: bool,
    /// Tag `pgha_delay`: a delayed standby.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub delayed: bool,
    /// Tag `pgha_zone`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<ZoneName>,
    /// Nothing about it keeps it from leading: no tag, no broken disk, no missing watchdog.
    pub can_lead: bool,
    /// Its Postgres could not be started again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cannot_start: bool,
    /// The members that it finds unreachable.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unreachable: BTreeMap<NodeName, Unreachable>,
    /// Tag `clonefrom`: new members are copied from it rather than from the leader.
    pub clonefrom: bool,
    /// The name under which its Postgres streams, where it is known.
    pub stream: Option<StreamName>,
    /// The newest leadership that it has seen, while ZooKeeper has no records of the cluster.
    pub epoch: Option<Epoch>,
    /// There is no cluster yet, and it has data for one, or is getting it.
    pub makes_cluster: bool,
    /// It has received so much more WAL than it has replayed that its promotion would be slow.
    pub replay_behind: bool,
    /// It is a [closed](super::Closed) standby, and so does not count as running.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_closed: bool,
    /// It runs `pg_rewind`, and needs a clone if its source stops.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_rewinding: bool,
    /// The logical slots that it has. `None` if the cluster has none. Version 1.0.0 does not count undeclared ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logical_slots: Option<BTreeSet<SlotName>>,
}

impl Default for Member {
    fn default() -> Self {
        Self {
            is_primary: false,
            follows_source: false,
            is_running: false,
            is_empty: false,
            timeline: None,
            checkpoint_pending: false,
            nofailover: false,
            nosync: false,
            failover_priority: 1,
            sync_priority: 1,
            replicatefrom: None,
            nostream: false,
            delayed: false,
            zone: None,
            can_lead: true,
            cannot_start: false,
            unreachable: BTreeMap::new(),
            clonefrom: false,
            stream: None,
            epoch: None,
            makes_cluster: false,
            replay_behind: false,
            is_closed: false,
            is_rewinding: false,
            logical_slots: None,
        }
    }
}

impl Member {
    /// Whether its PostgreSQL can confirm commits and be promoted, even if it accepts no connections.
    pub fn is_up(&self) -> bool {
        self.is_running || self.is_closed
    }

    /// Whether it may be chosen as the next primary. One that merely cannot be restarted still takes over from a lost primary.
    pub fn is_fit(&self) -> bool {
        self.can_lead && !self.cannot_start
    }

    /// Whether it is known to be in another zone than this one.
    pub fn is_outside(&self, zone: Option<&ZoneName>) -> bool {
        self.zone.as_ref().zip(zone).is_some_and(|(own, other)| own != other)
    }

    /// The connection of its standby to a primary, if it streams.
    pub fn sender_in<'a>(&self, primary: &'a Primary) -> Option<&'a Sender> {
        let stream = self.stream.as_ref()?;
        primary.senders.iter().find(|sender| sender.streaming && !sender.borrowed && sender.name == stream.as_str())
    }
}
