//! Parses raw znodes into the cluster state that decisions use. An invalid znode is reported and replaced by a safe
//! fallback.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pgha_core::observation::{Cluster, History, Leader, Member};
use pgha_core::types::lsn::{Lsn, Switch, Timeline, TimelineHistory};
use pgha_core::types::name::{Epoch, NodeName, SlotName, SystemId};
use pgha_core::wire::{
    self, ClusterConfig, Document, EpochRecord, FailsafeRecord, Initialize, MemberRole, MemberState, Refusal, Refused,
    RestoreRecord, Status, SyncRecord, Timelines, WireError, Znode,
};
use pgha_core::{
    config::{DataOrigin, join_host_port},
    wire::{Generation, Mode, Parity, SiteRecord, UpgradeRecord},
};

use crate::snapshot::{Snapshot, Stored};

/// The parsed znodes of a cluster.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Documents {
    /// The holder of the leader lock.
    pub leader: Option<NodeName>,
    /// The system identifier, once the cluster is initialized.
    pub system_id: Option<SystemId>,
    /// The cluster settings.
    pub config: Document<Option<ClusterConfig>>,
    /// The leader's WAL and slot positions.
    pub status: Document<Status>,
    /// The synchronous standbys.
    pub sync: Document<SyncRecord>,
    /// A switchover or failover request. The znode remains after the request is complete.
    pub failover: Document<wire::FailoverRequest>,
    /// Why the leader refused the previous request.
    pub refusal: Document<Option<Refusal>>,
    /// The members that may take over in failsafe mode.
    pub failsafe: Document<FailsafeRecord>,
    /// The timeline history.
    pub history: Document<wire::History>,
    /// The used and reserved timeline IDs.
    pub timelines: Document<Option<Timelines>>,
    /// The current or most recent restore.
    pub restore: Document<Option<RestoreRecord>>,
    /// See [`Cluster::site`].
    pub site: Document<Option<SiteRecord>>,
    /// The current or most recent major upgrade.
    pub upgrade: Document<Option<UpgradeRecord>>,
    /// The state that each member has published.
    pub members: BTreeMap<NodeName, Arc<wire::Member>>,
    /// This member's own znode.
    pub own_member: Option<OwnMember>,
    /// The parse errors.
    pub garbage: Vec<String>,
}

impl Documents {
    /// See [`Cluster::mode`].
    pub fn mode(&self) -> Mode {
        self.site.as_ref().map_or(Mode::Primary, |site| site.mode)
    }

    /// The agents' addresses, from the members' own znodes or else from `failsafe`.
    pub fn addresses(&self) -> impl Iterator<Item = (&NodeName, String)> {
        let recorded = self.failsafe.members.keys().filter_map(|name| Some((name, self.failsafe.address(name)?)));
        let own = self.members.iter().filter_map(|(name, member)| Some((name, member.api_address()?)));
        recorded.chain(own).map(|(name, (host, port))| (name, join_host_port(&host, port)))
    }

    /// Logical slots of these settings that are ignored because they have a member's slot name: see [`Cluster::permanent_slots`].
    pub fn ignored_slots(&self, config: &ClusterConfig) -> BTreeSet<Refused> {
        let why = "a logical slot cannot have the name of a member's physical slot";
        let is_taken = |slot: &&SlotName| self.status.is_of_a_member(slot, self.members.keys());
        config.settings().logical_slots().filter(is_taken).map(|slot| Refused::slot(slot, &why)).collect()
    }
}

/// This member's own znode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnMember {
    /// The raw data.
    pub data: Arc<[u8]>,
    /// This process wrote it. Otherwise an earlier process did, or another host with the same name.
    pub is_my_session: bool,
}

/// Parses snapshots. It caches each document until its znode changes, which most rarely do.
#[derive(Debug, Default)]
pub struct Decoder {
    epoch: Memo<EpochRecord>,
    config: Memo<Option<ClusterConfig>>,
    status: Memo<Status>,
    sync: Memo<SyncRecord>,
    failover: Memo<wire::FailoverRequest>,
    refusal: Memo<Option<Refusal>>,
    failsafe: Memo<FailsafeRecord>,
    history: Memo<wire::History>,
    timelines: Memo<Option<Timelines>>,
    restore: Memo<Option<RestoreRecord>>,
    site: Memo<Option<SiteRecord>>,
    upgrade: Memo<Option<UpgradeRecord>>,
    members: BTreeMap<NodeName, Memo<Announced>>,
    told: Told,
    /// The last valid settings, which are used if `config` is missing or corrupt.
    last_config: Arc<Option<ClusterConfig>>,
    /// The system identifier to use if `initialize` is corrupt.
    last_system_id: Option<SystemId>,
    /// `pgha/site` as last read: its loss must not promote a standby cluster.
    last_site: Arc<Option<SiteRecord>>,
    origin: DataOrigin,
    /// The logical slots that `status` last listed: its loss must not let a new primary create them again.
    last_slots: BTreeSet<SlotName>,
    /// The cluster has had a primary, so an empty `status` is lost and not new.
    has_served: bool,
}

impl Decoder {
    /// A decoder that starts with the cluster settings that an earlier process has stored.
    pub fn remembering(config: Option<ClusterConfig>) -> Self {
        Self { last_config: Arc::new(config), ..Self::default() }
    }

    /// The last valid cluster settings.
    pub fn config(&self) -> Option<&ClusterConfig> {
        self.last_config.as_ref().as_ref()
    }

    /// Records the system identifier of the local data directory, unless one is known.
    pub fn learn_system_id(&mut self, system_id: SystemId) {
        self.last_system_id.get_or_insert(system_id);
    }

    /// Sets what stands in for a missing `pgha/site`: the record that an earlier process has stored, or else the declared origin.
    pub fn remember_site(&mut self, origin: DataOrigin, known: Option<SiteRecord>) {
        (self.origin, self.last_site) = (origin, Arc::new(known));
    }

    /// Sets the logical slots that an earlier process has seen in `status`.
    pub fn remember_slots(&mut self, slots: BTreeSet<SlotName>) {
        self.last_slots = slots;
    }

    /// Records that an earlier process has seen the initialized cluster.
    pub fn remember_cluster(&mut self) {
        self.has_served = true;
    }

    /// Only a primary's renewal, which has a timeline, can remove a slot from the list. A lost `status` may have listed any declared
    /// slot since it was last read.
    fn status(&mut self, garbage: &mut Vec<String>, stored: Option<&Stored>) -> Document<Status> {
        let mut status = self.status.document(garbage, stored, Status::parse);
        self.has_served |= status.timeline.is_some();
        if status.timeline.is_none() {
            let is_lost = self.has_served && status.optime == Lsn::INVALID;
            let declared = self.config().filter(|_| is_lost).into_iter().flat_map(|it| it.settings().logical_slots());
            for slot in self.last_slots.iter().chain(declared) {
                if !status.logical_slots.contains_key(slot) {
                    status.undeclared_slots.entry(slot.clone()).or_default();
                }
            }
        }
        self.last_slots = status.recorded_slots().into_keys().cloned().collect();
        status
    }

    fn site(
        &mut self,
        garbage: &mut Vec<String>,
        stored: Option<&Stored>,
        initialize: Initialize,
    ) -> Document<Option<SiteRecord>> {
        let mut site = self.site.document(garbage, stored, |bytes| SiteRecord::parse(bytes).map(Some));
        let parity = if self.origin == DataOrigin::Source { Parity::Even } else { Parity::Odd };
        let first = |mode| Arc::new(Some(SiteRecord::new(mode, Generation(0), parity)));
        if site.is_some() {
            self.last_site = site.content.clone();
        } else if let Some(last) = &*self.last_site {
            site.content = Arc::new(Some(last.after_loss()));
        } else if site.unreadable {
            site.content = first(Mode::Fenced);
        } else if self.origin == DataOrigin::Source && !matches!(initialize, Initialize::Done(_)) {
            site.content = first(Mode::Standby);
        }
        site
    }

    /// Parses a snapshot.
    pub fn decode(&mut self, snapshot: &Snapshot, me: &NodeName) -> (Cluster, Documents) {
        let mut garbage: Vec<String> =
            snapshot.strangers.iter().map(|name| format!("members/{name}: not a valid member name")).collect();
        let stored = |znode: Znode| snapshot.get(&znode);
        let mut epoch = self.epoch.document(&mut garbage, stored(Znode::Epoch), EpochRecord::parse);
        if let Some(version) = epoch.version.filter(|_| epoch.unreadable) {
            // Epoch 1 has version 0, and each epoch adds at least one version, so this is an upper bound.
            epoch.epoch = Epoch(u64::try_from(version).unwrap_or(0) + 1);
        }
        let leader = stored(Znode::Leader).and_then(|stored| {
            let is_my_session = stored.owner == snapshot.session;
            let name = parse(&mut garbage, stored, wire::LeaderName::parse).map(|leader| leader.0);
            // The owning session takes precedence over the content. If neither identifies the holder, assume the last leader.
            let name = if is_my_session { Some(me.clone()) } else { name.or_else(|| epoch.leader.clone()) };
            Some(Leader { name: name?, is_my_session })
        });
        let initialize = stored(Znode::Initialize).map_or(Initialize::Absent, |stored| {
            // A corrupt znode must not count as absent, or an empty member would bootstrap a new cluster. Identifier 0
            // matches no data.
            let last = || Initialize::Done(self.last_system_id.unwrap_or(SystemId(0)));
            parse(&mut garbage, stored, Initialize::parse).unwrap_or_else(last)
        });
        let system_id = match initialize {
            Initialize::Done(id) if id != SystemId(0) => Some(id),
            _ => None,
        };
        self.last_system_id = system_id.or(self.last_system_id);
        let parse_config = |bytes: &[u8]| ClusterConfig::parse(bytes).map(Some);
        let mut config = self.config.document(&mut garbage, stored(Znode::Config), parse_config);
        if config.is_some() {
            self.last_config = config.content.clone();
        } else {
            // A corrupt znode must not turn synchronous mode off.
            config.content = self.last_config.clone();
        }
        let failover = self.failover.document(&mut garbage, stored(Znode::Failover), wire::FailoverRequest::parse);
        let history = self.history.document(&mut garbage, stored(Znode::History), wire::History::parse);
        let parse_timelines = |bytes: &[u8]| Timelines::parse(bytes).map(Some);
        let timelines = self.timelines.document(&mut garbage, stored(Znode::Timelines), parse_timelines);
        let parse_restore = |bytes: &[u8]| RestoreRecord::parse(bytes).map(Some);
        let restore = self.restore.document(&mut garbage, stored(Znode::Restore), parse_restore);
        self.members.retain(|name, _| snapshot.get(&Znode::Member(name.clone())).is_some());
        let (mut members, mut views) = (BTreeMap::new(), BTreeMap::new());
        for (name, stored) in snapshot.members() {
            let memo = self.members.entry(name.clone()).or_default();
            if let Some(announced) = memo.read(&mut garbage, Some(stored), Announced::parse) {
                views.insert(name.clone(), announced.view.clone());
                members.insert(name.clone(), announced.member.clone());
            }
        }
        let documents = Documents {
            leader: leader.as_ref().map(|leader| leader.name.clone()),
            system_id,
            members,
            config,
            status: self.status(&mut garbage, stored(Znode::Status)),
            sync: self.sync.document(&mut garbage, stored(Znode::Sync), SyncRecord::parse),
            failsafe: self.failsafe.document(&mut garbage, stored(Znode::Failsafe), FailsafeRecord::parse),
            refusal: self.refusal.document(&mut garbage, stored(Znode::Failover), |bytes| Ok(Refusal::parse(bytes))),
            own_member: stored(Znode::Member(me.clone()))
                .map(|stored| OwnMember { data: stored.data.clone(), is_my_session: stored.owner == snapshot.session }),
            failover,
            history,
            timelines,
            restore,
            site: self.site(&mut garbage, stored(Znode::Site), initialize),
            upgrade: self
                .upgrade
                .document(&mut garbage, stored(Znode::Upgrade), |it| UpgradeRecord::parse(it).map(Some)),
            garbage,
        };
        let cluster = Cluster {
            epoch,
            leader,
            initialize,
            config: documents.config.clone(),
            sync: documents.sync.clone(),
            failover: documents.failover.clone(),
            failsafe: documents.failsafe.clone(),
            members: views,
            status: documents.status.clone(),
            history: self.told.history(&documents),
            restore: documents.restore.clone(),
            site: documents.site.clone(),
            upgrade: documents.upgrade.clone(),
        };
        (cluster, documents)
    }
}

/// The cached parse result of one znode.
#[derive(Debug)]
struct Memo<T> {
    data: Option<Arc<[u8]>>,
    content: Option<Arc<T>>,
    complaint: Option<String>,
}

impl<T> Default for Memo<T> {
    fn default() -> Self {
        Self { data: None, content: None, complaint: None }
    }
}

impl<T> Memo<T> {
    /// The znode's content; `None` if it is missing or cannot be parsed.
    fn read(
        &mut self,
        garbage: &mut Vec<String>,
        stored: Option<&Stored>,
        parse: impl Fn(&[u8]) -> Result<T, WireError>,
    ) -> Option<Arc<T>> {
        if self.data.as_ref() != stored.map(|stored| &stored.data) {
            let read = stored.map(|stored| parse(&stored.data)).transpose();
            self.data = stored.map(|stored| stored.data.clone());
            self.complaint = read.as_ref().err().map(ToString::to_string);
            self.content = read.ok().flatten().map(Arc::new);
        }
        garbage.extend(self.complaint.clone());
        self.content.clone()
    }

    /// The same, with the znode's version and whether it is corrupt.
    fn document(
        &mut self,
        garbage: &mut Vec<String>,
        stored: Option<&Stored>,
        parse: impl Fn(&[u8]) -> Result<T, WireError>,
    ) -> Document<T>
    where
        T: Default,
    {
        let content = self.read(garbage, stored, parse).unwrap_or_default();
        Document { content, unreadable: self.complaint.is_some(), version: stored.map(|stored| stored.version) }
    }
}

fn parse<T>(garbage: &mut Vec<String>, stored: &Stored, parse: fn(&[u8]) -> Result<T, WireError>) -> Option<T> {
    parse(&stored.data).map_err(|error| garbage.push(error.to_string())).ok()
}

/// A member's published state, and the subset that decisions use.
#[derive(Debug)]
struct Announced {
    member: Arc<wire::Member>,
    view: Member,
}

impl Announced {
    fn parse(bytes: &[u8]) -> Result<Self, WireError> {
        let member = wire::Member::parse(bytes)?;
        Ok(Self { view: member_view(&member), member: Arc::new(member) })
    }
}

fn member_view(member: &wire::Member) -> Member {
    Member {
        is_primary: member.role == MemberRole::Primary,
        follows_source: member.role == MemberRole::StandbyLeader
            && member.replication_state.as_deref() == Some("streaming"),
        is_running: member.state == MemberState::Running && !member.pgha_other_version,
        is_empty: member.role == MemberRole::Uninitialized,
        timeline: member.timeline,
        checkpoint_pending: member.checkpoint_after_promote == Some(false),
        nofailover: member.tags.nofailover(),
        nosync: member.tags.nosync(),
        failover_priority: member.tags.failover_priority(),
        sync_priority: member.tags.sync_priority(),
        replicatefrom: member.tags.replicatefrom().and_then(|name| NodeName::try_from(name).ok()),
        // No WAL is retained for it.
        nostream: member.tags.nostream() || member.pgha_other_version,
        delayed: member.tags.is_delayed(),
        zone: member.tags.zone(),
        can_lead: !member.pgha_cannot_lead,
        cannot_start: member.pgha_cannot_start,
        unreachable: member.pgha_unreachable.clone(),
        clonefrom: member.tags.clonefrom(),
        stream: member.pgha_stream.clone(),
        epoch: member.pgha_epoch,
        makes_cluster: member.pgha_makes_cluster,
        replay_behind: member.pgha_replay_behind,
        is_closed: member.pgha_closed && !member.pgha_other_version,
        is_rewinding: member.pgha_rewinding,
        logical_slots: member.pgha_logical_slots.clone(),
    }
}

/// The cached combination of `history` and `pgha/timelines`.
#[derive(Debug, Default)]
struct Told {
    by: Option<(Arc<wire::History>, Arc<Option<Timelines>>)>,
    history: Arc<History>,
}

impl Told {
    fn history(&mut self, documents: &Documents) -> Arc<History> {
        let (history, timelines, of_source) = (&documents.history, &documents.timelines, documents.mode().is_standby());
        let is_by = |(known, other): &(Arc<wire::History>, Arc<Option<Timelines>>)| {
            Arc::ptr_eq(known, &history.content) && Arc::ptr_eq(other, &timelines.content)
        };
        if !self.by.as_ref().is_some_and(is_by) || self.history.of_source != of_source {
            self.by = Some((history.content.clone(), timelines.content.clone()));
            self.history = Arc::new(History { of_source, ..history_view(history, timelines.as_ref()) });
        }
        self.history.clone()
    }
}

/// `pgha/timelines` records which member began each timeline. Without it, that is inferred from Patroni's `history`.
fn history_view(history: &wire::History, timelines: Option<&wire::Timelines>) -> History {
    let switches = history.0.iter().map(|line| Switch {
        parent: line.timeline,
        switched_at: line.switched_at,
        reason: line.reason.clone(),
    });
    let guessed = || {
        let lines = history.0.iter().filter_map(|line| {
            let name = NodeName::try_from(line.new_leader.as_deref()?).ok()?;
            Some((Timeline(line.timeline.0.checked_add(1)?), name))
        });
        lines.collect()
    };
    History {
        newest: timelines.map(|timelines| timelines.newest),
        guessed: timelines.is_some_and(|timelines| timelines.guessed),
        reserved: timelines.and_then(|timelines| timelines.reserved),
        switches: TimelineHistory(switches.collect()),
        of_source: false,
        begun_by: timelines.map_or_else(guessed, |timelines| timelines.begun_by.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot<'a>(znodes: impl IntoIterator<Item = (Znode, &'a [u8])>) -> Snapshot {
        let stored = |data: &[u8]| Stored { data: data.into(), version: 3, modified: 9, owner: 0 };
        let znodes = znodes.into_iter().map(|(znode, data)| (znode, stored(data))).collect();
        Snapshot { session: 1, znodes, strangers: Vec::new() }
    }

    fn name(name: &str) -> NodeName {
        NodeName::try_from(name).unwrap()
    }

    /// A member keeps its slot name, whether it is present or absent.
    #[test]
    fn a_permanent_slot_does_not_take_the_name_of_a_members() {
        let member = br#"{"conn_url": "postgres://a:1/", "api_url": "http://a:2/patroni", "state": "running", "role": "replica"}"#;
        let settings =
            br#"{"slots": {"db_2": {"type": "physical"}, "db3": {"type": "physical"}, "backup": {"type": "physical"},
            "db4": {"database": "app", "plugin": "pgoutput"}}}"#;
        let snapshot = snapshot([
            (Znode::Config, &settings[..]),
            (Znode::Status, br#"{"optime": 5, "retain_slots": ["db3", "db4"]}"#),
            (Znode::Member(name("db-2")), member),
        ]);
        let (cluster, documents) = Decoder::default().decode(&snapshot, &name("db1"));
        let slots: Vec<_> = cluster.permanent_slots().into_keys().cloned().collect();
        assert_eq!(slots, [SlotName::parse("backup").unwrap()]);
        assert_eq!(cluster.permanent_member_slots().map(SlotName::as_str).collect::<Vec<_>>(), ["db3", "db_2"]);
        let ignored = documents.ignored_slots(documents.config.as_ref().unwrap());
        assert_eq!(ignored.iter().map(|ignored| ignored.key.as_str()).collect::<Vec<_>>(), ["slots.db4"]);
    }

    #[test]
    fn logical_slots_stay_listed_until_a_primary_omits_them() {
        let mut decoder = Decoder::default();
        let mut listed = |status: Option<&str>| {
            let znodes = snapshot(status.map(|status| (Znode::Status, status.as_bytes())));
            let (cluster, _) = decoder.decode(&znodes, &name("db1"));
            cluster.status.recorded_slots().into_keys().map(SlotName::as_str).collect::<Vec<_>>().join(" ")
        };
        let renewal = r#"{"pgha_timeline": 1, "pgha_logical_slots": {"cdc": 1}, "pgha_undeclared_slots": {"own": 2}}"#;
        // A new leader and `record-slots` create the last two.
        for status in [Some(renewal), None, Some("{"), Some("{}"), Some(r#"{"pgha_logical_slots": {"cdc": null}}"#)] {
            assert_eq!(listed(status), "cdc own", "{status:?}");
        }
        assert_eq!(listed(Some(r#"{"pgha_timeline": 2, "pgha_logical_slots": {"cdc": 1}}"#)), "cdc");
        assert_eq!(listed(None), "cdc");
    }

    #[test]
    fn a_lost_status_lists_the_declared_slots_unless_the_cluster_is_new() {
        let listed = |decoder: &mut Decoder, status: Option<&str>| {
            let config = r#"{"slots": {"cdc": {"type": "logical", "database": "app", "plugin": "pgoutput"}}}"#;
            let status = status.map(|status| (Znode::Status, status.as_bytes()));
            let znodes = snapshot(status.into_iter().chain([(Znode::Config, config.as_bytes())]));
            decoder.decode(&znodes, &name("db1")).0.status.recorded_slots().len()
        };
        let mut decoder = Decoder::default();
        // A restore writes the last one.
        for status in [None, Some("{}"), Some(r#"{"optime": 5, "pgha_timeline": 1}"#), Some(r#"{"optime": 5}"#)] {
            assert_eq!(listed(&mut decoder, status), 0, "{status:?}");
        }
        assert_eq!(listed(&mut decoder, None), 1);
        let mut restarted = Decoder::default();
        restarted.remember_cluster();
        assert_eq!(listed(&mut restarted, Some("{}")), 1);
    }

    /// No znode content makes the agent fail.
    #[test]
    fn garbage_everywhere_is_reported_and_survived() {
        let all = || Znode::SHARED.into_iter().chain([Znode::Member(name("db1"))]);
        for garbage in
            [&b"\xff\xfe\x00"[..], b"{", b"[[[1,2", b"null", b"", b"{\"leader\": 5}", b"-1", b"[[4294967295,1,\"x\"]]"]
        {
            let mut snapshot = snapshot(all().map(|znode| (znode, garbage)));
            snapshot.strangers.push("../x".to_owned());
            let (_, documents) = Decoder::default().decode(&snapshot, &name("db1"));
            assert!(documents.garbage.len() > 1, "{garbage:?} was not reported");
        }
    }
}
