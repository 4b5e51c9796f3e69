//! The state that a member publishes in its own znode.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pgha_core::config::Tags;
use pgha_core::decide::{
    Memory, Settings, can_lead, is_replay_behind, makes_cluster, runs_other_version, usable_logical_slots,
};
use pgha_core::observation::{ControlState, Dcs, JobKind, Observation, Postgres, Role, UpgradeStage};
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::types::name::{Epoch, NodeName, SlotName};
use pgha_core::wire::{Initialize, Member, MemberRole, MemberState, MemberTags, Unreachable, Znode};

use crate::decode::{Documents, OwnMember};
use crate::transaction::{Step, Transaction};

/// The published state on which the other members' decisions depend.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standing {
    /// The state of its PostgreSQL.
    pub state: MemberState,
    /// Its role.
    pub role: MemberRole,
    /// Its current timeline.
    pub timeline: Option<Timeline>,
    /// The first checkpoint after a promotion is pending, so the control file may show an older timeline.
    pub checkpoint_pending: bool,
    /// No local condition prevents its promotion.
    pub can_lead: bool,
    /// Its PostgreSQL could not be started again.
    pub cannot_start: bool,
    /// The members that it cannot reach.
    pub unreachable: BTreeMap<NodeName, Unreachable>,
    /// Its upstream, if it is a cascading standby.
    pub relay: Option<NodeName>,
    /// The highest epoch that it has seen; set only if ZooKeeper has lost the cluster state.
    pub epoch: Option<Epoch>,
    /// The cluster is not initialized, and this member has or is creating its first data.
    pub makes_cluster: bool,
    /// Its promotion would first have to replay a backlog of WAL.
    pub replay_behind: bool,
    /// Its standby can be promoted, although it shows as starting.
    pub is_closed: bool,
    /// It runs `pg_rewind`.
    pub is_rewinding: bool,
    /// Its major version is not the cluster's.
    pub other_version: bool,
    /// The permanent logical slots that it has, if the cluster declares any.
    pub logical_slots: Option<BTreeSet<SlotName>>,
}

impl Standing {
    /// The state after an iteration, while `job` runs.
    pub fn of(
        settings: &Settings,
        memory: &Memory,
        observation: &Observation,
        documents: &Documents,
        job: Option<JobKind>,
    ) -> Self {
        let (mut state, mut role) = state_and_role(&observation.postgres, job);
        if role == MemberRole::Replica
            && documents.mode().is_standby()
            && documents.leader.as_ref() == Some(&settings.me)
        {
            role = MemberRole::StandbyLeader;
        }
        if memory.is_to_be_copied() {
            // Reported from the request on, so that the clone does not look complete between the stop and the base backup.
            state = MemberState::CreatingReplica;
        }
        let (timeline, checkpoint_pending) = match &observation.postgres {
            Postgres::Running(running) => {
                let pending = matches!(&running.role, Role::Primary(primary) if primary.checkpoint_pending);
                (Some(running.timeline), pending)
            }
            // Keep the values from when PostgreSQL last accepted the agent's connection.
            Postgres::Refusing { .. } => documents
                .members
                .get(&settings.me)
                .filter(|said| said.role == role)
                .map_or((None, false), |said| (said.timeline, said.checkpoint_after_promote == Some(false))),
            _ => (None, false),
        };
        let can_lead = can_lead(settings, memory, observation);
        let relay = memory.following.relay(settings).cloned();
        let epoch = newest_epoch(memory, observation);
        let makes_cluster = makes_cluster(settings, memory, observation);
        let replay_behind = is_replay_behind(settings, observation);
        let logical_slots = usable_logical_slots(observation);
        let is_closed = state == MemberState::Starting && observation.postgres.closed().is_some();
        Self {
            state,
            role,
            timeline,
            checkpoint_pending,
            can_lead,
            cannot_start: observation.obstacles.start.is_some(),
            unreachable: observation.obstacles.unreachable.clone(),
            relay,
            epoch,
            makes_cluster,
            replay_behind,
            is_closed,
            is_rewinding: job == Some(JobKind::Rewind),
            // A member with converted data needs its slot.
            other_version: runs_other_version(memory, observation)
                && observation.upgrade.as_ref().is_none_or(|it| it.stage != UpgradeStage::Converted),
            logical_slots,
        }
    }

    /// Copies these fields into the member's znode.
    pub fn tell(&self, member: &mut Member) {
        member.state.clone_from(&self.state);
        member.role.clone_from(&self.role);
        member.timeline = self.timeline;
        member.checkpoint_after_promote = self.checkpoint_pending.then_some(false);
        member.pgha_cannot_lead = !self.can_lead;
        member.pgha_cannot_start = self.cannot_start;
        member.pgha_unreachable.clone_from(&self.unreachable);
        member.pgha_epoch = self.epoch;
        member.pgha_makes_cluster = self.makes_cluster;
        member.pgha_replay_behind = self.replay_behind;
        member.pgha_closed = self.is_closed;
        member.pgha_rewinding = self.is_rewinding;
        member.pgha_other_version = self.other_version;
        member.pgha_logical_slots.clone_from(&self.logical_slots);
    }

    /// The tags to publish.
    pub fn tags(&self, tags: &Tags) -> MemberTags {
        let mut tags = MemberTags::from(tags);
        if self.relay.is_none() {
            // The member streams from the leader instead of its configured upstream.
            tags.0.remove("replicatefrom");
        }
        tags
    }
}

/// The other members need it to identify the last leader after ZooKeeper's data is lost. Otherwise it is omitted, so
/// that a change of leader does not rewrite every member's znode.
fn newest_epoch(memory: &Memory, observation: &Observation) -> Option<Epoch> {
    let Dcs::Seen(cluster) = &observation.dcs else { return None };
    let known = memory.known.as_ref().filter(|_| !matches!(cluster.initialize, Initialize::Done(_)))?;
    observation.data_dir_history.last_leader_epoch.max(Some(known.epoch))
}

fn state_and_role(postgres: &Postgres, job: Option<JobKind>) -> (MemberState, MemberRole) {
    let by_job = job.map(|job| match job {
        JobKind::Bootstrap => MemberState::Initializing,
        JobKind::Start => MemberState::Starting,
        JobKind::Stop => MemberState::Stopping,
        JobKind::Rewind | JobKind::Clone => MemberState::CreatingReplica,
        JobKind::CopySlots | JobKind::InstallCopy | JobKind::Convert | JobKind::ChangeVersion => {
            MemberState::Restarting
        }
        JobKind::Promote | JobKind::Prepare => MemberState::Running,
    });
    let (state, role) = match postgres {
        Postgres::Running(running) => {
            let role = match running.role {
                Role::Primary(_) => MemberRole::Primary,
                Role::Standby(_) if job == Some(JobKind::Promote) => MemberRole::Promoted,
                Role::Standby(_) => MemberRole::Replica,
            };
            // Load balancers, tools and cascading standbys expect to connect to a running member.
            (if postgres.closed().is_some() { MemberState::Starting } else { MemberState::Running }, role)
        }
        Postgres::NoData => (MemberState::Stopped, MemberRole::Uninitialized),
        Postgres::Starting { .. } => (MemberState::Starting, MemberRole::Replica),
        Postgres::Unresponsive { was_primary: primary, .. } | Postgres::Refusing { as_primary: primary, .. } => {
            (MemberState::Running, if *primary { MemberRole::Primary } else { MemberRole::Replica })
        }
        Postgres::Stopped(control) if !control.standby_signal && job.is_none() => {
            let crashed = control.state == ControlState::InProduction;
            (if crashed { MemberState::Crashed } else { MemberState::Stopped }, MemberRole::Demoted)
        }
        Postgres::Stopped(_) | Postgres::Unusable(_) => (MemberState::Stopped, MemberRole::Replica),
    };
    (by_job.unwrap_or(state), role)
}

/// A member's WAL position, as reported to the other members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// Its current timeline.
    pub timeline: Timeline,
    /// The end of its WAL.
    pub lsn: Lsn,
    /// It has no WAL on disk beyond `lsn`.
    pub complete: bool,
}

impl Position {
    /// The position of a running PostgreSQL.
    pub fn of(postgres: &Postgres) -> Option<Self> {
        let Postgres::Running(running) = postgres else { return None };
        let (lsn, complete) = match &running.role {
            Role::Primary(primary) => (primary.flushed, true),
            Role::Standby(standby) => (standby.position(), standby.complete),
        };
        Some(Self { timeline: running.timeline, lsn, complete })
    }
}

/// The last announcement and its serialization, cached because it rarely changes.
#[derive(Debug, Default)]
pub(crate) struct Announcement {
    last: Option<(Arc<Member>, Arc<[u8]>)>,
}

impl Announcement {
    /// The transaction that updates the member's znode `known`, or replaces that of an earlier session; `None` if it is current.
    pub(crate) fn news(
        &mut self,
        me: &NodeName,
        member: Arc<Member>,
        known: Option<&OwnMember>,
    ) -> Option<Transaction> {
        let is_same = |last: &Arc<Member>| Arc::ptr_eq(last, &member) || **last == *member;
        let data = match self.last.take() {
            Some((last, data)) if is_same(&last) => data,
            _ => member.render().into(),
        };
        self.last = Some((member, data.clone()));
        let znode = Znode::Member(me.clone());
        Some(Transaction::of(match known {
            None => vec![Step::create_ephemeral(znode, data)],
            Some(own) if !own.is_my_session => {
                vec![Step::Delete { znode: znode.clone() }, Step::create_ephemeral(znode, data)]
            }
            Some(own) if own.data == data => return None,
            Some(_) => vec![Step::Set { znode, data, version: None }],
        }))
    }
}
