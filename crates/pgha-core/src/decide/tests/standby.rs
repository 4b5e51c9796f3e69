//! Tests of following a leader, and of rejoining by start, rewind or clone.

use super::*;
use crate::wire::{Generation, Mode, Parity, SiteRecord};

#[test]
fn a_healthy_standby_does_nothing() {
    assert_eq!(said(&observe(cluster(Some("peer")), standby())), ["following"]);
}

#[test]
fn a_standby_that_gets_nothing_from_a_leader_that_answers_climbs_the_ladder() {
    let stuck = |step: &mut Memory, now: Instant, answers: bool| {
        let mut obs = observe(cluster(Some("peer")), standby());
        obs.now = now;
        if let Postgres::Running(running) = &mut obs.postgres
            && let Role::Standby(standby) = &mut running.role
        {
            standby.streaming = false;
        }
        let position = peer_at(2000);
        let positions = if answers { [(name("peer"), position)].into() } else { BTreeMap::new() };
        let silent = if answers { BTreeSet::new() } else { [name("peer")].into() };
        obs.peers = Some(PeerAnswers { asked: now, positions, silent, ..PeerAnswers::default() });
        let decision = decide(&settings(), step, &obs);
        *step = decision.memory;
        decision.reason.code()
    };
    let mut memory = Memory::default();
    let mut now = NOW;
    let ended = |memory: &Memory, kind: JobKind| {
        let mut obs = observe(cluster(Some("peer")), stopped(ControlState::ShutDownInRecovery));
        obs.ended = Some(EndedJob { kind, outcome: Outcome::Done });
        decide(&settings(), memory, &obs).memory
    };
    for (step, job) in [
        (RejoinStep::Restart, JobKind::Start),
        (RejoinStep::Rewind, JobKind::Rewind),
        (RejoinStep::Clone, JobKind::Clone),
    ] {
        assert_eq!(stuck(&mut memory, now, true), "not_streaming");
        now = now + settings().stall_timeout;
        assert_eq!(stuck(&mut memory, now, false), "not_streaming");
        assert_eq!(stuck(&mut memory, now, true), "giving_up_streaming");
        assert_eq!((memory.following.next_step, memory.following.attempted), (step, step));
        memory = ended(&memory, job);
        assert_eq!(memory.following.attempted, step);
    }
    // What a fresh copy did not mend is not copied over and over.
    assert_eq!(stuck(&mut memory, now, true), "not_streaming");
    now = now + settings().stall_timeout;
    assert_eq!(stuck(&mut memory, now, true), "not_streaming");
    // Another leader, another try.
    let mut obs = observe(cluster(Some("other")), standby());
    obs.now = now;
    assert_eq!(decide(&settings(), &memory, &obs).memory.following.attempted, RejoinStep::Start);
}

#[test]
fn a_fresh_copy_replaces_the_data_of_another_cluster() {
    let mut all = cluster(Some("peer"));
    all.initialize = Initialize::Done(SystemId(8));
    let mut obs = observe(all, stopped(ControlState::ShutDown));
    assert_eq!(said(&obs), ["system_id_mismatch"]);
    obs.request = Some(Request::Reinitialize);
    assert_eq!(said(&obs), ["rejoin_clone", "Clone"]);
}

#[test]
fn data_of_another_cluster_is_left_alone() {
    let mut all = cluster(Some("peer"));
    all.initialize = Initialize::Done(SystemId(8));
    let mut obs = observe(all, stopped(ControlState::ShutDown));
    assert_eq!(said(&obs), ["system_id_mismatch"]);
    // Unless it is what a bootstrap left that another member overtook.
    obs.data_dir_history.unrecorded = true;
    assert_eq!(said(&obs), ["rejoin_clone", "Clone"]);
}

#[test]
fn the_rejoin_ladder_is_climbed_one_rung_at_a_time() {
    let mut all = cluster(Some("peer"));
    Arc::make_mut(&mut all.history).switches =
        TimelineHistory(vec![Switch { parent: Timeline(1), switched_at: Lsn(950), reason: String::new() }]);
    all.members.get_mut(&name("peer")).unwrap().timeline = Some(Timeline(2));
    let obs = observe(all.clone(), stopped(ControlState::ShutDown));
    assert_eq!(said(&obs), ["rejoin_start", "Start"]);
    let mut obs = observe(all, stopped(ControlState::InProduction));
    assert_eq!(said(&obs), ["rejoin_rewind", "Rewind"]);
    obs.ended = Some(EndedJob { kind: JobKind::Rewind, outcome: failure(Class::Data) });
    assert_eq!(said(&obs), ["rejoin_clone", "Clone"]);
    obs.postgres = Postgres::NoData;
    obs.ended = None;
    assert_eq!(said(&obs), ["rejoin_clone", "Clone"]);
}

#[test]
fn no_rewind_begins_during_a_switchover() {
    let rejoin = |failover, mode| {
        let mut all = Cluster { failover, ..cluster(Some("peer")) };
        Arc::make_mut(&mut all.history).switches =
            TimelineHistory(vec![Switch { parent: Timeline(1), switched_at: Lsn(950), reason: String::new() }]);
        all.members.get_mut(&name("peer")).unwrap().timeline = Some(Timeline(2));
        all.site = Document::new(Some(SiteRecord::new(mode, Generation(1), Parity::Odd)), 1);
        said(&observe(all, stopped(ControlState::InProduction)))
    };
    let mut scheduled = asks(Some("peer"), None, 1);
    assert_eq!(rejoin(scheduled.clone(), Mode::Primary), ["rewind_deferred"]);
    assert_eq!(rejoin(Document::default(), Mode::Demoting), ["rewind_deferred"]);
    scheduled.scheduled_at = Some(tomorrow());
    for harmless in [scheduled, asks(Some("me"), None, 1)] {
        assert_eq!(rejoin(harmless, Mode::Primary), ["rejoin_rewind", "Rewind"]);
    }
}

/// A cluster whose sessions are read-only by default refused `pg_rewind` for ever.
#[test]
fn a_rewind_that_a_leader_refuses_for_long_gives_way_to_a_copy() {
    let mut all = cluster(Some("peer"));
    Arc::make_mut(&mut all.history).switches =
        TimelineHistory(vec![Switch { parent: Timeline(1), switched_at: Lsn(950), reason: String::new() }]);
    all.members.get_mut(&name("peer")).unwrap().timeline = Some(Timeline(2));
    let failed = |class, millis, answers: bool| {
        let (now, failure) = (NOW + Millis(millis), Failure::new(class, "x"));
        let backoff = Backoff { kind: JobKind::Rewind, failures: 3, since: NOW, until: now + Millis(1), failure };
        let mut obs = observe(all.clone(), stopped(ControlState::InProduction));
        obs.now = now;
        let (peer, silent) = if answers { (vec![name("peer")], vec![]) } else { (vec![], vec![name("peer")]) };
        let positions = peer.into_iter().map(|it| (it, peer_at(1000))).collect();
        obs.peers =
            Some(PeerAnswers { asked: now, positions, silent: silent.into_iter().collect(), ..PeerAnswers::default() });
        let memory = Memory {
            following: StandbyMemory { attempted_with: Some(name("peer")), ..StandbyMemory::default() },
            backoff: Some(backoff),
            ..Memory::default()
        };
        let decision = decide(&settings(), &memory, &obs);
        obs.now = now + Millis(1);
        decide(&settings(), &decision.memory, &obs).reason.code()
    };
    assert_eq!(failed(Class::Refused, 29_000, true), "rejoin_rewind");
    assert_eq!(failed(Class::Refused, 30_000, true), "rejoin_clone");
    assert_eq!(failed(Class::Refused, 30_000, false), "rejoin_rewind", "over a cut cable");
    for class in [Class::Environment, Class::Crowded, Class::Unreachable, Class::Other] {
        assert_eq!(failed(class, 300_000, true), "rejoin_rewind", "{class:?}: a copy would not help");
    }
}

#[test]
fn failures_are_spaced_out() {
    let mut memory = Memory::default();
    let mut obs = observe(cluster(Some("peer")), Postgres::NoData);
    let mut waits = Vec::new();
    for _ in 0..8 {
        obs.ended = Some(EndedJob { kind: JobKind::Clone, outcome: failure(Class::Unreachable) });
        memory = decide(&settings(), &memory, &obs).memory;
        waits.push(memory.backoff.as_ref().unwrap().until.since(obs.now).0);
    }
    assert_eq!(waits, [1000, 2000, 4000, 8000, 16_000, 32_000, 32_000, 32_000]);
}

#[test]
fn a_standby_without_a_place_at_its_leader_keeps_its_data() {
    let mut obs = observe(cluster(Some("peer")), standby());
    let Postgres::Running(running) = &mut obs.postgres else { unreachable!() };
    let Role::Standby(of) = &mut running.role else { unreachable!() };
    of.streaming = false;
    let mut memory = decided(&obs).memory;
    let gives_up = |obs: &Observation, memory: &Memory, no_place: bool| {
        let mut obs = obs.clone();
        obs.now = NOW + Millis(31_000);
        let answer = PeerPosition { no_place, ..peer_at(1000) };
        obs.peers =
            Some(PeerAnswers { asked: obs.now, positions: [(name("peer"), answer)].into(), ..PeerAnswers::default() });
        decide(&settings(), memory, &obs)
    };
    assert_eq!(gives_up(&obs, &memory, false).reason.code(), "giving_up_streaming");
    let waits = gives_up(&obs, &memory, true);
    assert_eq!(waits.reason.code(), "not_streaming");
    assert!(waits.actions.is_empty());
    memory = waits.memory;
    assert_eq!(gives_up(&obs, &memory, false).reason.code(), "giving_up_streaming", "a place came, and no WAL");
}

#[test]
fn a_standby_that_answers_with_damage_alone_is_given_up() {
    let mute = |class| Postgres::Unresponsive {
        since: NOW,
        was_primary: false,
        failure: Failure::new(class, "invalid page"),
        works: false,
    };
    let mut obs = observe(cluster(Some("peer")), mute(Class::Data));
    assert_eq!(decided(&obs).reason.to_string(), "PostgreSQL is not responding to queries: invalid page");
    obs.now = NOW + settings().stall_timeout;
    assert_eq!(said(&obs), ["postgres_mute", "AskPeers"]);
    let positions = [(name("peer"), peer_at(1000))].into();
    obs.peers = Some(PeerAnswers { asked: obs.now, positions, ..PeerAnswers::default() });
    assert_eq!(said(&obs), ["giving_up_mute", "Stop"]);
    assert_eq!(decided(&obs).memory.following.next_step, RejoinStep::Restart);
    obs.postgres = mute(Class::Other);
    assert_eq!(said(&obs), ["postgres_mute"], "it may only be slow");
}

#[test]
fn tags_say_where_a_member_streams_from() {
    let relayed = Settings { replicatefrom: Some(name("third")), ..settings() };
    let mut all = cluster(Some("peer"));
    let obs = observe(all.clone(), standby());
    assert_eq!(decide(&relayed, &Memory::default(), &obs).reason.code(), "following", "commits wait for it");
    all.sync.standbys.clear();
    all.members.insert(name("third"), Member { is_running: true, timeline: Some(Timeline(1)), ..Member::default() });
    let obs = observe(all, standby());
    let decision = decide(&relayed, &Memory::default(), &obs);
    assert_eq!(decision.actions, [Action::Follow(Some(name("third").into()))]);
    let alone = Settings { nostream: true, ..settings() };
    assert_eq!(decide(&alone, &Memory::default(), &obs).actions, [Action::Follow(None)]);
    let mut obs = obs;
    if let Postgres::Running(running) = &mut obs.postgres
        && let Role::Standby(standby) = &mut running.role
    {
        (standby.upstream, standby.streaming) = (None, false);
    }
    assert_eq!(decide(&alone, &Memory::default(), &obs).reason, Reason::Replaying);
}

#[test]
fn who_may_be_waited_for_copies_from_the_leader() {
    let mut all = cluster(Some("peer"));
    all.sync.standbys.clear();
    let offered = Member { is_running: true, timeline: Some(Timeline(1)), clonefrom: true, ..Member::default() };
    all.members.insert(name("third"), offered);
    let source = |all: &Cluster, postgres: Postgres| {
        let ordered = Memory { order: Some(PendingOperation::Copy), ..Memory::default() };
        let actions = decide(&settings(), &ordered, &observe(all.clone(), postgres)).actions;
        actions.into_iter().find_map(|it| if let Action::Clone(from) = it { Some(from.to_string()) } else { None })
    };
    let replaced = || stopped(ControlState::ShutDownInRecovery);
    // It may have confirmed a commit, and be recorded while it copies.
    for postgres in [Postgres::NoData, replaced()] {
        assert_eq!(source(&all, postgres).as_deref(), Some("peer"));
    }
    let mut asynchronous = all.clone();
    asynchronous.members.get_mut(&name("me")).unwrap().nosync = true;
    assert_eq!(source(&asynchronous, replaced()).as_deref(), Some("third"));
    all.config = configured(ClusterSettings::default());
    assert_eq!(source(&all, replaced()).as_deref(), Some("third"));
}

/// Simulated seed 9200381942: it stood still in its promotion to timeline 2, replayed timeline 3 when it went on, and began 4,
/// which the next leader then began as well.
#[test]
fn who_may_have_begun_what_nobody_knows_streams_from_nobody_while_it_starts() {
    let all = |timeline| {
        let mut all = cluster(Some("peer"));
        if let Some(peer) = all.members.get_mut(&name("peer")) {
            peer.timeline = Some(Timeline(timeline));
        }
        all.history = Arc::new(History { newest: Some(Timeline(timeline)), ..History::default() });
        all
    };
    let starting = |timeline, promoting_to| {
        let mut obs = observe(all(timeline), Postgres::Starting { since: NOW, as_primary: false, awaits: None });
        obs.data_dir_history.promoting_to = promoting_to;
        said(&obs)
    };
    assert_eq!(starting(4, Some(Timeline(2))), ["diverged", "Stop"]);
    assert_eq!(starting(1, Some(Timeline(2))), ["waiting_for_history"]);
    assert_eq!(starting(4, None), ["redirecting", "Follow"]);
}

/// Four ends in recovery may have any reason; a fifth is the data's.
#[test]
fn data_that_recovery_does_not_get_through_is_rewound_then_copied() {
    let mut memory = Memory::default();
    let mut all = cluster(Some("peer"));
    Arc::make_mut(&mut all.history).switches =
        TimelineHistory(vec![Switch { parent: Timeline(1), switched_at: Lsn(950), reason: String::new() }]);
    all.members.get_mut(&name("peer")).unwrap().timeline = Some(Timeline(2));
    let mut obs = observe(all, stopped(ControlState::InArchiveRecovery));
    let mut turn = |obs: &Observation| {
        let decision = decide(&settings(), &memory, obs);
        memory = decision.memory;
        decision.reason.code()
    };
    let start = |obs: &mut Observation, turn: &mut dyn FnMut(&Observation) -> &'static str, class| {
        obs.now = obs.now + Millis::from_secs(60);
        obs.ended = None;
        assert_eq!(turn(obs), "rejoin_start");
        obs.ended = Some(EndedJob { kind: JobKind::Start, outcome: failure(class) });
        turn(obs)
    };
    // A port that is taken, or a setting that is wrong, is not.
    for class in CLASSES.into_iter().filter(|class| *class != Class::Data).cycle().take(20) {
        assert_eq!(start(&mut obs, &mut turn, class), "backing_off");
    }
    for _ in 0..4 {
        assert_eq!(start(&mut obs, &mut turn, Class::Data), "backing_off");
    }
    assert_eq!(start(&mut obs, &mut turn, Class::Data), "giving_up_starting");
    obs.ended = None;
    assert_eq!(turn(&obs), "rejoin_rewind");
    obs.ended = Some(EndedJob { kind: JobKind::Rewind, outcome: Outcome::Done });
    obs.now = obs.now + Millis::from_secs(60);
    assert_eq!(turn(&obs), "rejoin_start");
    // Once more, up to a copy.
    for _ in 0..4 {
        assert_eq!(start(&mut obs, &mut turn, Class::Data), "backing_off");
    }
    assert_eq!(start(&mut obs, &mut turn, Class::Data), "giving_up_starting");
    obs.ended = None;
    assert_eq!(turn(&obs), "rejoin_clone");
    obs.ended = Some(EndedJob { kind: JobKind::Clone, outcome: Outcome::Done });
    obs.now = obs.now + Millis::from_secs(60);
    assert_eq!(turn(&obs), "rejoin_start");
    // That did not help: it may be something else, and the leader has other work.
    for _ in 0..40 {
        assert_eq!(start(&mut obs, &mut turn, Class::Data), "backing_off");
    }
}

/// As it is seen after each turn: how often it ended of its data, and why it is not started at once.
fn after_death(memory: &mut Memory, obs: &Observation) -> (u32, &'static str) {
    let decision = decide(&settings(), memory, obs);
    *memory = decision.memory;
    (memory.following.recovery_failures, decision.reason.code())
}

#[test]
fn a_standby_that_ends_of_its_data_soon_after_each_start_is_given_up() {
    let mut memory = Memory::default();
    let mut died = observe(cluster(Some("peer")), stopped(ControlState::InArchiveRecovery));
    died.death = Some(Failure::new(Class::Data, "FATAL: invalid page in block 0 of relation base/5/16384"));
    assert_eq!(after_death(&mut memory, &died), (1, "rejoin_start"), "the first time it is started at once");
    for ends in 2..5 {
        // It came up and answered, and had not streamed before it ended again.
        let mut runs = observe(cluster(Some("peer")), standby());
        runs.ended = Some(EndedJob { kind: JobKind::Start, outcome: Outcome::Done });
        if let Postgres::Running(running) = &mut runs.postgres
            && let Role::Standby(standby) = &mut running.role
        {
            standby.streaming = false;
        }
        assert_eq!(after_death(&mut memory, &runs), (ends - 1, "not_streaming"));
        assert_eq!(after_death(&mut memory, &died), (ends, "backing_off"));
    }
    assert_eq!(after_death(&mut memory.clone(), &died), (0, "giving_up_starting"), "the next rung is due");
    let streams = observe(cluster(Some("peer")), standby());
    assert_eq!(after_death(&mut memory, &streams), (0, "following"));
    assert_eq!(memory.backoff, None);
}

/// Seen: a directory for a tablespace on the primary alone; the standby comes up, replays, and ends.
#[test]
fn an_error_of_the_environment_is_told_and_tried_again_and_nothing_else() {
    let mut memory = Memory::default();
    let why = "FATAL: directory \"/srv/ts\" does not exist (HINT: Create this directory)";
    let missing = Failure::new(Class::Environment, why);
    let mut obs = observe(cluster(Some("peer")), stopped(ControlState::InArchiveRecovery));
    let waiting = format!("waiting to retry: starting PostgreSQL failed: {why}");
    for turn in 0..100 {
        obs.now = obs.now + Millis::from_secs(60);
        (obs.ended, obs.death) = (None, None);
        let decision = decide(&settings(), &memory, &obs);
        assert_eq!(decision.reason.code(), "rejoin_start", "turn {turn}");
        // Either the start fails, or it does not, and the standby ends when it has replayed so far.
        match turn % 2 {
            0 => obs.ended = Some(EndedJob { kind: JobKind::Start, outcome: Outcome::Failed(missing.clone()) }),
            _ => obs.death = Some(missing.clone()),
        }
        let decision = decide(&settings(), &decision.memory, &obs);
        assert_eq!(decision.reason.to_string(), waiting, "turn {turn}");
        memory = decision.memory;
    }
}

#[test]
fn recovery_that_waits_for_wal_that_never_comes_is_given_up() {
    let mut memory = Memory {
        following: StandbyMemory {
            followed: Some(name("peer").into()),
            attempted_with: Some(name("peer")),
            ..StandbyMemory::default()
        },
        ..Memory::default()
    };
    let mut now = NOW;
    let mut turn = |awaits: Option<u64>, later: Millis| {
        now = now + later;
        let awaits = awaits.map(Lsn);
        let mut obs = observe(cluster(Some("peer")), Postgres::Starting { since: NOW, as_primary: false, awaits });
        obs.now = now;
        let positions = [(name("peer"), peer_at(1000))].into();
        obs.peers = Some(PeerAnswers { asked: now, positions, ..PeerAnswers::default() });
        let decision = decide(&settings(), &memory, &obs);
        memory = decision.memory;
        decision.reason.code()
    };
    for segment in 1..9 {
        assert_eq!(turn(Some(segment << 24), settings().stall_timeout), "starting");
    }
    // It replays, or does not say where it is.
    assert_eq!(turn(None, Millis::from_secs(3600)), "starting");
    assert_eq!(turn(Some(9 << 24), Millis(1)), "starting");
    assert_eq!(turn(Some(9 << 24), settings().stall_timeout), "giving_up_streaming");
}

#[test]
fn a_standby_that_replays_a_backlog_or_delays_replay_is_not_stalled() {
    let second_reason = |replayed: u64, delayed: bool| {
        let mut memory = Memory::default();
        let mut turn = |now, replayed| {
            let mut obs = observe(cluster(Some("peer")), standby());
            let Postgres::Running(running) = &mut obs.postgres else { unreachable!() };
            let Role::Standby(standby) = &mut running.role else { unreachable!() };
            (standby.streaming, standby.upstream, standby.delayed) = (false, Some(name("peer").into()), delayed);
            (standby.received, standby.replayed) = (Lsn(1000), Lsn(replayed));
            obs.now = now;
            let positions = [(name("peer"), peer_at(1000))].into();
            obs.peers = Some(PeerAnswers { asked: now, positions, ..PeerAnswers::default() });
            let decision = decide(&settings(), &memory, &obs);
            memory = decision.memory;
            decision.reason.code()
        };
        turn(NOW, 100);
        turn(NOW + settings().stall_timeout, replayed)
    };
    assert_eq!(second_reason(100, false), "giving_up_streaming");
    assert_eq!(second_reason(200, false), "not_streaming");
    assert_eq!(second_reason(100, true), "not_streaming");
}

#[test]
fn a_replay_that_is_paused_for_want_of_a_setting_is_restarted_in_turn() {
    let mut all = cluster(Some("peer"));
    let memory = |ago| Memory {
        following: StandbyMemory { short_since: Some(NOW - Millis(ago)), ..StandbyMemory::default() },
        ..Memory::default()
    };
    let stops = |all: &Cluster, ago| {
        let decision = decide(&settings(), &memory(ago), &observe(all.clone(), short_standby()));
        assert_eq!(decision.reason.code(), "restarting_to_replay");
        decision.actions == [Action::Stop { checkpoint: false, drain: Drain::Skip }]
    };
    assert!(!stops(&all, 0), "commits wait for it: others come first");
    assert!(stops(&all, settings().timing.ttl.0));
    all.sync.standbys.clear();
    assert!(stops(&all, 0));
    all.members.insert(name("alpha"), all.members[&name("me")].clone());
    assert!(!stops(&all, 0), "another goes first");
    assert!(stops(&all, 2 * settings().timing.heartbeat.0));
    assert_eq!(said(&observe(paused(Some("peer")), short_standby())), ["paused"]);
}

#[test]
fn only_a_late_renewal_lengthens_the_wait_before_an_early_failover() {
    let timeout = |version, millis| {
        let (mut memory, mut obs) = (Memory::default(), observe(cluster(Some("peer")), standby()));
        obs.last_renewal = Some(LastRenewal { version: Some(7), seen: NOW });
        for elapsed in (0..=millis).step_by(500) {
            obs.now = NOW + Millis(elapsed);
            if elapsed == millis {
                obs.last_renewal = Some(LastRenewal { version: Some(version), seen: obs.now });
            }
            memory = decide(&settings(), &memory, &obs).memory;
        }
        memory.candidate.failure_detector.timeout(&settings().timing).0
    };
    assert_eq!([timeout(8, 1000), timeout(9, 2000), timeout(10, 3000)], [1250; 3]);
    assert_eq!([timeout(8, 2000), timeout(9, 3000), timeout(0, 2000)], [2250; 3]);
}
