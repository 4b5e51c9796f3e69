//! Tests that the journal preserves every field, and detects incomplete or corrupt lines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use pgha_core::decide::action::{Action, Write};
use pgha_core::decide::{Memory, Settings};
use pgha_core::observation::{Dcs, Observation, Postgres, Role};
use pgha_core::types::lsn::Lsn;
use pgha_core::types::time::{Instant, Millis};

use super::*;
use crate::member::{Effect, EffectResult, Look, Member as Stepped};
use crate::promise::Promises;
use crate::snapshot::{Snapshot, Stored};
use crate::transaction::{Step as Change, Transaction};
use pgha_core::decide::rejoin_method::RejoinStep;
use pgha_core::decide::{
    Backoff, CheckpointOrder, DiskFault, ElectionMemory, FailsafeMembers, LeaderMemory, SlotCopying, Stall,
    StandbyMemory,
};
use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::lease::Lease;
use pgha_core::lease::renewal::LastRenewal;
use pgha_core::lease::timing::Timing;
use pgha_core::observation::Capacity;
use pgha_core::observation::{
    Attachment, Cluster, DataDirHistory, Disk, EndedJob, Ensemble, Failing, History, JobKind, LastExit, Leader, Member,
    Outcome, PeerAnswers, PeerPosition, Primary, Promise, Request, Running, RunningJob, Sender, Slot, Slots, Standby,
    Watchdog,
};
use pgha_core::observation::{Expected, Origin, RunningSetting};
use pgha_core::sync::SyncMethod;
use pgha_core::types::lsn::{Switch, Timeline, TimelineHistory};
use pgha_core::types::name::{Epoch, NodeName, SystemId};
use pgha_core::wire::{
    ClusterSettings, Document, EpochRecord, FailoverRequest, FailsafeRecord, Initialize, IsoTime, Status, SyncRecord,
    Znode,
};

fn name(text: &str) -> NodeName {
    NodeName::try_from(text).unwrap()
}

fn at(millis: i64) -> Timestamp {
    Timestamp::from_millisecond(1_767_225_600_000 + millis).unwrap()
}

fn head() -> Head {
    let settings = Settings {
        paired: false,
        adoption: pgha_core::decide::Adoption::default(),
        me: name("db-1"),
        timing: Timing::default(),
        nofailover: false,
        delayed: false,
        failover_priority: 2,
        watchdog_required: true,
        replicatefrom: Some(name("db-2")),
        nostream: true,
        zone: None,
        stall_timeout: Millis(1500),
        freeze_limit: Millis(60_000),
        torn_tail_bytes: 16 << 20,
        handover_lag_bytes: 16 << 20,
        drain_timeout: None,
    };
    Head::new(at(0), at(-7), settings, ClusterSettings::default().into())
}

/// A cluster in which every field is set.
fn cluster() -> Cluster {
    Cluster {
        upgrade: Document::default(),
        site: Document::default(),
        epoch: Document::new(EpochRecord { epoch: Epoch(3), leader: Some(name("db-1")), released: true }, 2),
        leader: Some(Leader { name: name("db-1"), is_my_session: true }),
        initialize: Initialize::Done(SystemId(u64::MAX)),
        config: Document::new(
            Some(ClusterSettings { maximum_lag_on_syncnode: Some(5), ..ClusterSettings::default() }.into()),
            1,
        ),
        sync: Document {
            unreadable: true,
            ..Document::new(
                SyncRecord {
                    leader: Some(name("db-1")),
                    standbys: BTreeSet::from([name("db-2")]),
                    quorum: 1,
                    alone: false,
                },
                5,
            )
        },
        failover: Document::new(
            FailoverRequest {
                leader: Some(name("db-1")),
                member: Some(name("db-2")),
                scheduled_at: Some(IsoTime::utc(at(99))),
                force: true,
            },
            4,
        ),
        failsafe: Document::new(FailsafeRecord { members: [(name("db-1"), "http://a/".to_owned())].into() }, 3),
        restore: Document::default(),
        members: [(name("db-2"), Member { timeline: Some(Timeline(2)), ..Member::default() })].into(),
        status: Document::new(
            Status {
                optime: Lsn(u64::MAX),
                slots: [(name("db-3").slot(), Lsn(7))].into(),
                timeline: Some(Timeline(2)),
                retain_slots: BTreeSet::from([name("db-3").slot()]),
                ..Status::default()
            },
            6,
        ),
        history: Arc::new(History {
            of_source: false,
            guessed: false,
            newest: Some(Timeline(2)),
            reserved: Some(Timeline(3)),
            switches: TimelineHistory(vec![Switch {
                parent: Timeline(1),
                switched_at: Lsn(0x0500_0098),
                reason: "no recovery target \"specified\"\n".to_owned(),
            }]),
            begun_by: [(Timeline(2), name("db-1"))].into(),
        }),
    }
}

fn observation(role: Role) -> Observation {
    let position = PeerPosition {
        timeline: Timeline(2),
        position: Lsn(6),
        complete: true,
        looked: Instant(4),
        detached: true,
        left_after: None,
        can_lead: true,
        no_place: true,
    };
    Observation {
        other_site: None,
        now: Instant(1_000_000),
        wall_clock: at(250),
        dcs: Dcs::Seen(Arc::new(cluster())),
        lease: Some(Lease { epoch: Epoch(3), sent: Instant(999_900), counted_from: Instant(998_900) }),
        postgres: Postgres::Running(Box::new(Running { system_id: SystemId(7), timeline: Timeline(2), role })),
        data_dir_history: DataDirHistory {
            restoring_to: Some(Timeline(4)),
            promoted_to: Some(Timeline(2)),
            last_leader_epoch: Some(Epoch(3)),
            ..DataDirHistory::default()
        },
        job: Some(RunningJob { kind: JobKind::Clone, since: Instant(1), writes: true, abandoned: false }),
        ended: Some(EndedJob { kind: JobKind::Rewind, outcome: Outcome::Failed(Failure::new(Class::Data, "x")) }),
        death: Some(Failure::new(Class::Environment, "x")),
        last_death: Some(LastExit {
            at: jiff::Timestamp::UNIX_EPOCH,
            failure: Failure::new(Class::Other, "x"),
            fenced: false,
        }),
        failing: Some(Failing::Archiving { why: "x".to_owned(), last: Some(jiff::Timestamp::UNIX_EPOCH) }),
        peers: Some(PeerAnswers {
            contact: Some(pgha_core::observation::Contact { witness: Some(true), zookeeper: false }),
            asked: Instant(5),
            positions: [(name("db-2"), position)].into(),
            silent: [name("db-3")].into(),
            mute: [name("db-3")].into(),
        }),
        watchdog: Watchdog::Armed,
        freezer: pgha_core::observation::Freezer::Ready,
        guard_alive: true,
        request: Some(Request::Reinitialize),
        disk: Disk::Full,
        up_since: Instant(7),
        logins: None,
        obstacles: pgha_core::observation::Obstacles::default(),
        namesake: Some("10.0.0.9:8008".to_owned()),
        promise: Some(Promise { to: name("db-2"), epoch: Epoch(3), until: Instant(8) }),
        last_renewal: Some(LastRenewal { version: Some(9), seen: Instant(3) }),
        settings: vec![RunningSetting {
            name: "fsync".to_owned(),
            value: "off".to_owned(),
            expected: Expected::Anything,
            origin: Origin::AlterSystem,
            needs_restart: false,
        }],
        archived_timeline: None,
        copy_promotion: None,
        upgrade: None,
        places: Some(Capacity { reserved: 3, senders: 10, slots: 10, slots_taken: 4, connections: 100, clients: 9 }),
        ensemble: Ensemble {
            servers: BTreeMap::from([("10.0.0.1:2181".to_owned(), true), ("10.0.0.2:2181".to_owned(), false)]),
            slowest: Millis(7),
        },
    }
}

fn primary() -> Role {
    Role::Primary(Primary {
        flushed: Lsn(1000),
        sync_names: "\"db-2\"".to_owned(),
        checkpointer_settled: true,
        senders: vec![Sender {
            name: "db-2~000000000000".to_owned(),
            client: Some("10.0.0.2".to_owned()),
            connected: 7,
            streaming: true,
            named: Some(SyncMethod::Any),
            flushed: Lsn(1000),
            ..Sender::default()
        }],
        slots: Slots { physical: [(name("db-2").slot(), Slot::default())].into(), ..Slots::default() },
        ..Primary::default()
    })
}

fn standby() -> Role {
    Role::Standby(Standby {
        received: Lsn(1000),
        replayed: Lsn(900),
        complete: true,
        streaming: true,
        upstream: Some(name("db-2").into()),
        attachment: Attachment::Attached,
        slots: Slots::default(),
        checkpoint_pending: true,
        paused: false,
        delayed: false,
        shortage: None,
        has_sync_names: false,
        closed: None,
    })
}

fn memory() -> Memory {
    Memory {
        leading: LeaderMemory {
            prepared: true,
            down_since: Some(Instant(2)),
            recent_candidates: [name("db-2")].into(),
            asked: Some(Instant(6)),
            failsafe_away: [(name("db-2"), Instant(5))].into(),
            electorate: FailsafeMembers {
                on: true,
                recorded: [name("db-1")].into(),
                ordered: Some((Some(3), [name("db-2")].into())),
                lifted: true,
            },
            ..LeaderMemory::default()
        },
        following: StandbyMemory {
            next_step: RejoinStep::Rewind,
            attempted: RejoinStep::Restart,
            stall: Some(Stall { position: Lsn(5), since: Instant(4) }),
            attempted_with: Some(name("db-2")),
            followed: Some(name("db-2").into()),
            relay_suspended_since: Some(Instant(2)),
            ..StandbyMemory::default()
        },
        candidate: ElectionMemory {
            leader_seen: Some(Instant(3)),
            vacant_since: Some(Instant(3)),
            taken_with: Some(4),
            vacant_after: Some(Epoch(2)),
            ..ElectionMemory::default()
        },
        backoff: Some(Backoff {
            kind: JobKind::Start,
            failures: 2,
            since: Instant(3),
            until: Instant(9),
            failure: Failure::new(Class::Data, "x"),
        }),
        order: Some(pgha_core::decide::PendingOperation::Copy),
        checkpoint: Some(CheckpointOrder { timeline: Timeline(2), at: Instant(2) }),
        away: [(name("db-3").slot(), Instant(1))].into(),
        disk: Some(DiskFault { since: Instant(3), stuck: Instant(3), flushed: Some(Lsn(4)) }),
        slot_copies: [(
            pgha_core::types::name::SlotName::parse("cdc").unwrap(),
            SlotCopying { missing: Some(Instant(7)), ordered: Some(Instant(8)) },
        )]
        .into(),
        slot_work: Some(Instant(9)),
        permanent: [name("db-2").slot()].into(),
        ..Memory::default()
    }
}

fn turn(memory: &Memory, observation: &Observation) -> Turn {
    let mut member = Stepped::new(head().settings, head().first_settings, memory.clone(), observation.lease);
    let stored = Stored { data: b"db-1"[..].into(), version: 0, modified: 9, owner: 5 };
    let znodes = [(Znode::Leader, stored.clone()), (Znode::Member(name("db-2")), stored)].into();
    let snapshot = Some(Arc::new(Snapshot { session: 5, znodes, strangers: vec!["..".to_owned()] }));
    let observation = Arc::new(observation.clone());
    let look = Look { observation, documents: Arc::default(), snapshot, own_member: None, writing: false };
    member.step(Instant(0), EffectResult::Looked(look), &mut Promises::default());
    Turn::new(17, at(250), memory.clone(), member.turn().unwrap())
}

fn course() -> Course {
    let data = b"{\"optime\": 5}"[..].into();
    let write = Transaction::of([Change::Set { znode: Znode::Status, data, version: None }]);
    let step = |came, effect| Step { at: Instant(7), lease: None, promise: None, came, effect };
    Course {
        number: 17,
        steps: vec![step(EffectResult::Done, Effect::Write(write)), step(EffectResult::Refused, Effect::Announce)],
    }
}

fn read(file: &[u8]) -> Result<Vec<Line>, JournalError> {
    lines(file).map(|line| line.map(|(_, line)| line)).collect()
}

#[test]
fn what_is_written_is_read_back_the_same() {
    for role in [primary(), standby()] {
        let mut turn = turn(&memory(), &observation(role));
        turn.lost = 3;
        let file = [head().render(), turn.render(), course().render()].concat();
        let lines = [Line::Head(Box::new(head())), Line::Turn(Box::new(turn)), Line::Course(course())];
        assert_eq!(read(&file).unwrap(), lines);
    }
}

#[test]
fn a_line_is_compact_and_says_the_time_in_milliseconds() {
    let line = String::from_utf8(head().render()).unwrap();
    assert!(line.replace(env!("CARGO_PKG_VERSION"), "VERSION").starts_with(
        "{\"head\":{\"format\":4,\"pgha\":\"VERSION\",\"at\":\"2026-01-01T00:00:00.000Z\",\
         \"started\":\"2025-12-31T23:59:59.993Z\",\"settings\":{\"me\":\"db-1\","
    ));
    assert!(line.ends_with("}}}\n"));
}

#[test]
fn what_an_older_version_did_not_know_has_its_default() {
    let line = String::from_utf8(turn(&memory(), &observation(primary())).render()).unwrap();
    let older = line.replace("\"maximum_lag_on_syncnode\":5,", "").replace("\"nosync\":false,", "");
    assert_ne!(older, line);
    let Line::Turn(turn) = read(&[&head().render(), older.as_bytes()].concat()).unwrap().remove(1) else {
        panic!("a turn");
    };
    let mut cluster = cluster();
    *cluster.config = Some(ClusterSettings::default().into());
    assert_eq!(turn.observation.dcs, Dcs::Seen(Arc::new(cluster)));
}

#[test]
fn what_an_older_version_did_not_observe_may_be_missing() {
    let seen = observation(standby());
    let mut older = serde_json::to_value(&seen).unwrap();
    let fields = older.as_object_mut().unwrap();
    for new in ["last_death", "failing"] {
        assert!(fields.remove(new).is_some(), "{new}");
    }
    let read: Observation = serde_json::from_value(older).unwrap();
    assert_eq!(read, Observation { last_death: None, failing: None, ..seen });
}

#[test]
fn only_the_passing_of_time_is_no_news() {
    let quiet = |role: Role| {
        let mut seen = observation(role);
        (seen.job, seen.ended, seen.request) = (None, None, None);
        if let Dcs::Seen(cluster) = &mut seen.dcs {
            Arc::make_mut(cluster).failover = Document::default();
        }
        seen
    };
    for role in [primary(), standby()] {
        let last = Turn { actions: vec![], ..turn(&memory(), &quiet(role)) };
        let mut next = last.clone();
        next.observation.now = next.observation.now + Millis(59_999);
        next.observation.lease =
            next.observation.lease.map(|lease| lease.renewed(Instant(1_000_100), &Timing::default()));
        next.memory.following.stall = Some(Stall { position: Lsn(6), since: Instant(5) });
        next.memory.looked = Some(Instant(1000));
        next.memory.candidate.leader_seen = next.memory.candidate.leader_seen.map(|at| at + Millis(1000));
        next.observation.last_renewal = Some(LastRenewal { version: Some(10), seen: Instant(1003) });
        next.actions = vec![Action::Write(Write::Renew { version: 2, retain: BTreeSet::new() })];
        if let Dcs::Seen(cluster) = &mut next.observation.dcs {
            Arc::make_mut(cluster).status.optime = Lsn(1);
        }
        if let Postgres::Running(running) = &mut next.observation.postgres {
            match &mut running.role {
                Role::Primary(primary) => (primary.flushed, primary.senders[0].flushed) = (Lsn(1), Lsn(2)),
                Role::Standby(standby) => (standby.received, standby.replayed) = (Lsn(1), Lsn(2)),
            }
        }
        assert!(!next.is_news_after(&last));

        let news = |change: fn(&mut Turn)| {
            let mut next = next.clone();
            change(&mut next);
            assert!(next.is_news_after(&last));
        };
        news(|next| next.observation.now = next.observation.now + Millis(1));
        news(|next| next.code = "following".to_owned());
        news(|next| next.text = "streaming from db-3".to_owned());
        news(|next| next.actions.push(Action::Checkpoint));
        news(|next| next.memory.following.stall = None);
        news(|next| next.observation.guard_alive = false);
        news(|next| next.observation.lease = None);
        news(|next| next.observation.dcs = Dcs::Silent { since: Instant(1) });
    }
}

#[test]
fn a_torn_end_is_left_out_and_any_other_fault_has_its_place() {
    let (head, turn) = (head().render(), turn(&memory(), &observation(primary())).render());
    let file = [&head[..], &turn].concat();
    for length in 0..file.len() {
        let whole = usize::from(length >= head.len());
        let file = &file[..length];
        assert_eq!(read(file).map(|lines| lines.len()), Ok(whole), "{length} bytes");
        assert_eq!(torn(file), length - whole * head.len());
    }

    let wrong = |file: &[u8]| read(file).unwrap_err().to_string();
    assert_eq!(wrong(&turn), "1:1: a journal must begin with a `head` line");
    assert_eq!(wrong(&[&head[..], b"\n", &turn].concat()), "2:1: EOF while parsing a value");
    assert_eq!(wrong(&[&head[..], b"{\"turn\":{\"numb\n"].concat()), "2:14: EOF while parsing a string");
    let other = String::from_utf8(head).unwrap().replace("\"format\":4", "\"format\":5");
    assert_eq!(wrong(other.as_bytes()), "1:19: journal format 5 is not supported; this version reads formats 1 and 4");
}
