//! Tests of the findings that a member reports.

use super::*;

#[test]
fn a_value_of_pghas_own_that_waits_for_a_restart_is_told_with_its_cost() {
    let mut obs = observe(cluster(Some("me")), primary());
    obs.settings = vec![RunningSetting {
        name: "archive_mode".to_owned(),
        value: "off".to_owned(),
        expected: Expected::Value("on".to_owned()),
        origin: Origin::Agent,
        needs_restart: true,
    }];
    let found = crate::diagnostics::finding::findings(&settings(), &Memory::default(), &obs);
    let found: Vec<String> = found.iter().map(ToString::to_string).collect();
    assert!(matches!(&found[..], [text] if text.contains("WAL is not archived")), "{found:?}");
}

#[test]
fn what_keeps_a_standby_from_streaming_is_told_and_only_its_data_is_given_up_for_it() {
    let mut obs = observe(cluster(Some("peer")), does_not_stream(standby()));
    let memory = decided(&obs).memory;
    obs.now = NOW + settings().stall_timeout;
    let positions = || [(name("peer"), peer_at(1000))].into();
    obs.peers = Some(PeerAnswers { asked: obs.now, positions: positions(), ..PeerAnswers::default() });
    for (class, code, text) in [
        (Class::Refused, "not_streaming", "cannot stream from peer: the words"),
        (Class::Unreachable, "not_streaming", "cannot stream from peer: the words"),
        (Class::Environment, "not_streaming", "cannot stream from peer: the words"),
        (Class::Crowded, "not_streaming", "not streaming: peer has no free WAL sender"),
        (Class::Data, "giving_up_streaming", "cannot continue with the WAL of peer: the words"),
        (Class::Other, "giving_up_streaming", "cannot continue with the WAL of peer: the words"),
    ] {
        obs.failing = Some(Failing::Streaming(Failure::new(class, "the words")));
        let decision = decide(&settings(), &memory, &obs);
        assert_eq!(decision.reason.code(), code, "{class:?}");
        assert_eq!(decision.actions.is_empty(), code == "not_streaming", "{class:?}");
        let found = found(&memory, &obs);
        assert!(found.iter().any(|it| it.starts_with(text)), "{class:?}: {found:?}");
    }
    // What hands WAL on may decline for reasons of its own: the leader is tried in its place.
    obs.failing = Some(Failing::Streaming(Failure::new(Class::Refused, "the words")));
    let Dcs::Seen(cluster) = &mut obs.dcs else { unreachable!() };
    let relay = Member { is_running: true, timeline: Some(Timeline(1)), ..Member::default() };
    Arc::make_mut(cluster).members.insert(name("third"), relay);
    let Postgres::Running(running) = &mut obs.postgres else { unreachable!() };
    let Role::Standby(of) = &mut running.role else { unreachable!() };
    of.upstream = Some(name("third").into());
    let cascading = Settings { replicatefrom: Some(name("third")), ..settings() };
    assert_eq!(decide(&cascading, &memory, &obs).memory.following.relay_suspended_since, Some(obs.now));
}

#[test]
fn a_failure_in_the_background_says_why_until_the_next_try() {
    let mut new = cluster(None);
    new.initialize = Initialize::Begun;
    let failed = |mut obs: Observation, kind| {
        obs.ended = Some(EndedJob { kind, outcome: failure(Class::Environment) });
        decided(&obs).reason.to_string()
    };
    let waiting = "waiting to retry: ";
    assert_eq!(
        failed(observe(new.clone(), Postgres::NoData), JobKind::Bootstrap),
        format!("{waiting}bootstrapping the cluster failed: x")
    );
    let data = observe(new.clone(), stopped(ControlState::ShutDown));
    assert_eq!(failed(data, JobKind::Start), format!("{waiting}starting PostgreSQL failed: x"));
    new.leader = Some(Leader { name: name("me"), is_my_session: true });
    new.epoch.leader = Some(name("me"));
    let text = failed(observe(new, primary()), JobKind::Prepare);
    assert_eq!(text, format!("{waiting}creating pgha's roles failed: x"));
}

#[test]
fn a_primary_tells_of_its_disk_its_archive_and_its_last_death() {
    let mut obs = observe(cluster(Some("me")), primary());
    assert!(found(&Memory::default(), &obs).is_empty());
    let at = jiff::Timestamp::UNIX_EPOCH;
    obs.disk = Disk::Full;
    obs.failing = Some(Failing::Archiving { why: "cp: no room".to_owned(), last: Some(at) });
    obs.last_death =
        Some(LastExit { at, failure: Failure::new(Class::Other, "terminated by signal 11"), fenced: false });
    assert_eq!(decided(&obs).reason.code(), "leading");
    let found = found(&Memory::default(), &obs);
    for text in [
        "the data directory or of pg_wal is full: writes fail",
        "until the disk is full: cp: no room; last success: 1970-01-01T00:00:00+00:00",
        "PostgreSQL crashed at 1970-01-01T00:00:00+00:00: terminated by signal 11",
    ] {
        assert!(found.iter().any(|it| it.contains(text)), "{text}: {found:?}");
    }
}
