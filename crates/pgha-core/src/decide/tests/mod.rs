//! Unit tests of the rules, with one file for each group of rules. This file has the shared fixtures.

mod adoption;
mod any;
mod bootstrap;
mod closed;
mod delayed;
mod disturbances;
mod drain;
mod election;
mod failover_slots;
mod fencing;
mod findings;
mod handover;
mod leader;
mod logins;
mod pause;
mod preference;
mod restore;
mod sites;
mod slots;
mod standby;
mod strict;
mod switchover_readiness;
mod sync;
mod upgrade;
mod zones;
mod zookeeper_leader;
mod zookeeper_outage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use proptest::prelude::*;

use super::*;
use crate::decide::action::{Action, Drain, ExpiredLease, StartAs, Write};
use crate::decide::rejoin_method::RejoinStep;
use crate::diagnostics::failure::{Class, Failure};
use crate::diagnostics::reason::Reason;
use crate::lease::Lease;
use crate::lease::renewal::LastRenewal;
use crate::lease::timing::{FREEZE_LIMIT, Timing};
use crate::observation::Capacity;
use crate::observation::{
    Attachment, Cluster, Control, ControlState, DataDirHistory, Disk, EndedJob, Ensemble, Failing, History, JobKind,
    LastExit, Leader, Member, Outcome, PeerAnswers, PeerPosition, PermanentSlot, Postgres, Primary, Promise, Refusal,
    Request, Role, Running, RunningJob, Sender, Shortage, Slot, Slots, Standby, SynchronousCommit, Watchdog,
};
use crate::observation::{Dcs, Freezer, Observation, Obstacles};
use crate::observation::{Expected, Origin, RunningSetting};
use crate::sync::{StandbyNames, SyncMethod};
use crate::types::lsn::{Lsn, Switch, Timeline, TimelineHistory};
use crate::types::name::{Epoch, NodeName, SlotName, StreamName, SystemId};
use crate::types::time::Instant;
use crate::types::time::Millis;
use crate::wire::{
    ClusterConfig, ClusterSettings, Document, EpochRecord, FailoverRequest, FailsafeRecord, Initialize, IsoTime,
    Status, SyncRecord, SynchronousMode,
};

const NOW: Instant = Instant(1_000_000);

fn name(text: &str) -> NodeName {
    NodeName::try_from(text).unwrap()
}

fn tomorrow() -> IsoTime {
    IsoTime::utc(Timestamp::UNIX_EPOCH + jiff::SignedDuration::from_hours(24))
}

/// Somebody asks for a change of the leader.
fn asks(leader: Option<&str>, member: Option<&str>, version: i32) -> Document<FailoverRequest> {
    Document::new(
        FailoverRequest { leader: leader.map(name), member: member.map(name), ..FailoverRequest::default() },
        version,
    )
}

fn settings() -> Settings {
    Settings {
        me: name("me"),
        timing: Timing::default(),
        nofailover: false,
        failover_priority: 1,
        watchdog_required: false,
        replicatefrom: None,
        nostream: false,
        delayed: false,
        zone: None,
        stall_timeout: Millis::from_secs(30),
        freeze_limit: Millis(0),
        torn_tail_bytes: 16,
        handover_lag_bytes: Settings::default_handover_lag_bytes(),
        drain_timeout: None,
        paired: false,
        adoption: crate::decide::Adoption::default(),
    }
}

/// With the rules for disturbances, for which an empty memory means that the agent has just started.
fn riding_out() -> Settings {
    Settings { freeze_limit: FREEZE_LIMIT, ..settings() }
}

/// The name under which that member streams.
fn stream(member: &str) -> StreamName {
    StreamName::new(name(member), "000000000000").unwrap()
}

fn primary() -> Postgres {
    let primary = Primary {
        flushed: Lsn(1000),
        sync_names: format!("\"{}\"", stream("peer")),
        checkpointer_settled: true,
        senders: vec![Sender {
            name: stream("peer").to_string(),
            client: None,
            connected: 7,
            streaming: true,
            named: Some(SyncMethod::Any),
            flushed: Lsn(1000),
            ..Sender::default()
        }],
        slots: slots(&[("peer", true)]),
        ..Primary::default()
    };
    running(Role::Primary(primary))
}

fn slots(of: &[(&str, bool)]) -> Slots {
    let slot = |(it, active): &(&str, bool)| {
        (name(it).slot(), Slot { active: *active, position: Lsn(900), ..Slot::default() })
    };
    Slots { physical: of.iter().map(slot).collect(), ..Slots::default() }
}

fn standby() -> Postgres {
    let standby = Standby {
        received: Lsn(1000),
        replayed: Lsn(1000),
        complete: true,
        streaming: true,
        upstream: Some(name("peer").into()),
        attachment: Attachment::Attached,
        slots: Slots::default(),
        checkpoint_pending: false,
        paused: false,
        delayed: false,
        shortage: None,
        has_sync_names: false,
        closed: None,
    };
    running(Role::Standby(standby))
}

/// A member that has just looked, and that has left the last primary.
fn peer_at(position: u64) -> PeerPosition {
    PeerPosition {
        timeline: Timeline(1),
        position: Lsn(position),
        complete: true,
        looked: NOW,
        detached: true,
        left_after: None,
        can_lead: true,
        no_place: false,
    }
}

fn running(role: Role) -> Postgres {
    Postgres::Running(Box::new(Running { system_id: SystemId(7), timeline: Timeline(1), role }))
}

fn stopped(state: ControlState) -> Postgres {
    let standby = matches!(state, ControlState::ShutDownInRecovery | ControlState::InArchiveRecovery);
    Postgres::Stopped(Control {
        system_id: SystemId(7),
        timeline: Timeline(1),
        state,
        checkpoint: Lsn(900),
        min_recovery_end: Lsn(900),
        segment_size: None,
        standby_signal: standby,
        backup_label: false,
    })
}

fn configured(settings: ClusterSettings) -> Document<Option<ClusterConfig>> {
    Document::new(Some(settings.into()), 0)
}

/// A healthy cluster of `me` and `peer` in synchronous mode, led by `leader`.
fn cluster(leader: Option<&str>) -> Cluster {
    let other = if leader == Some("me") { "peer" } else { "me" };
    let member = |it: &str| {
        let member = Member { is_running: true, timeline: Some(Timeline(1)), ..Member::default() };
        (name(it), Member { is_primary: leader == Some(it), stream: Some(stream(it)), ..member })
    };
    Cluster {
        upgrade: Document::default(),
        epoch: Document::new(
            EpochRecord { epoch: Epoch(3), leader: Some(name(leader.unwrap_or("peer"))), released: leader.is_none() },
            2,
        ),
        leader: leader.map(|it| Leader { name: name(it), is_my_session: it == "me" }),
        initialize: Initialize::Done(SystemId(7)),
        config: configured(ClusterSettings { synchronous_mode: SynchronousMode::On, ..ClusterSettings::default() }),
        sync: Document::new(
            SyncRecord {
                leader: Some(name(leader.unwrap_or("peer"))),
                standbys: BTreeSet::from([name(other)]),
                ..SyncRecord::default()
            },
            5,
        ),
        failover: Document::default(),
        failsafe: Document::default(),
        members: [member("me"), member("peer")].into(),
        status: Document::new(Status { optime: Lsn(1000), ..Status::default() }, 7),
        history: Arc::default(),
        restore: Document::default(),
        site: Document::default(),
    }
}

fn lease() -> Lease {
    Lease { epoch: Epoch(3), sent: NOW - Millis(100), counted_from: NOW - Millis(1100) }
}

fn observe(cluster: Cluster, postgres: Postgres) -> Observation {
    let leads = cluster.leader.as_ref().is_some_and(|leader| leader.name == name("me"));
    Observation {
        now: NOW,
        wall_clock: Timestamp::UNIX_EPOCH,
        dcs: Dcs::Seen(Arc::new(cluster)),
        lease: leads.then(lease),
        postgres,
        data_dir_history: DataDirHistory { last_leader_epoch: leads.then_some(Epoch(3)), ..DataDirHistory::default() },
        job: None,
        ended: None,
        peers: None,
        watchdog: Watchdog::Off,
        freezer: Freezer::Unavailable,
        guard_alive: true,
        request: None,
        disk: Disk::Sound,
        up_since: Instant(1),
        logins: None,
        obstacles: Obstacles::default(),
        namesake: None,
        promise: None,
        last_renewal: None,
        settings: Vec::new(),
        places: None,
        death: None,
        archived_timeline: None,
        copy_promotion: None,
        upgrade: None,
        last_death: None,
        failing: None,
        ensemble: Ensemble::default(),
        other_site: None,
    }
}

fn decided(obs: &Observation) -> Decision {
    decide(&settings(), &Memory::default(), obs)
}

/// `[code, action, action, …]`, an action by its first word.
fn said(obs: &Observation) -> Vec<String> {
    words(&decided(obs))
}

fn words(decision: &Decision) -> Vec<String> {
    let word = |action: &Action| {
        let text = if let Action::Write(write) = action { format!("{write:?}") } else { format!("{action:?}") };
        text.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default().to_owned()
    };
    std::iter::once(decision.reason.code().to_owned()).chain(decision.actions.iter().map(word)).collect()
}

fn places(slots: u32, slots_taken: u32) -> Capacity {
    Capacity { reserved: 3, senders: 1, slots, slots_taken, connections: 100, clients: 9 }
}

fn may_lead_in_failsafe(members: impl IntoIterator<Item = NodeName>) -> Document<FailsafeRecord> {
    let members = members.into_iter().map(|name| (name, String::new())).collect();
    Document::new(FailsafeRecord { members }, 0)
}

fn silent(mut obs: Observation) -> Observation {
    obs.dcs = Dcs::Silent { since: NOW };
    obs
}

/// The disk has been broken for so long, and no WAL got through.
fn broken(millis: u64) -> Memory {
    let since = NOW - Millis(millis);
    let disk = DiskFault { since, stuck: since, flushed: Some(Lsn(1000)) };
    Memory {
        leading: LeaderMemory { recent_candidates: [name("peer")].into(), ..LeaderMemory::default() },
        disk: Some(disk),
        ..Memory::default()
    }
}

fn paused(leader: Option<&str>) -> Cluster {
    let mut cluster = cluster(leader);
    cluster.config = configured(ClusterSettings { pause: true, ..cluster.settings().clone() });
    cluster
}

fn does_not_stream(mut postgres: Postgres) -> Postgres {
    if let Postgres::Running(running) = &mut postgres
        && let Role::Standby(standby) = &mut running.role
    {
        standby.streaming = false;
    }
    postgres
}

/// A standby whose replay is paused for want of a setting.
fn short_standby() -> Postgres {
    let Postgres::Running(mut running) = standby() else { panic!("it runs") };
    let Role::Standby(standby) = &mut running.role else { panic!("a standby") };
    standby.paused = true;
    standby.shortage = Some(Shortage { setting: "max_connections".to_owned(), has: 100, needs: 200 });
    Postgres::Running(running)
}

/// The text of each finding.
fn found(memory: &Memory, obs: &Observation) -> Vec<String> {
    crate::diagnostics::finding::findings(&settings(), memory, obs).iter().map(ToString::to_string).collect()
}

const CLASSES: [Class; 6] =
    [Class::Unreachable, Class::Crowded, Class::Refused, Class::Data, Class::Environment, Class::Other];

fn refusing(as_primary: bool) -> Postgres {
    let refusal = Refusal { code: "53300".into(), message: "sorry, too many clients already".into() };
    Postgres::Refusing { as_primary, refusal }
}

fn failure(class: Class) -> Outcome {
    Outcome::Failed(Failure::new(class, "x"))
}
