//! Planned stops that meet a lost standby, a dead archive, or a state that applications have created.

use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::sys::stat::Mode;
use pgha_core::types::lsn::{Segment, SegmentSize};
use pgha_core::wire::rest::{RestartBody, SwitchoverBody};
use serde_json::json;
use tokio::task::JoinHandle;

use super::archive::CURRENT_SEGMENT;
use super::misconfiguration::await_finding;
use super::settings::{await_shown, refused};
use super::topology::{ask, await_answer, three_members};
use super::{SOON, Writer, count, make_worms, two_members, two_members_with};
use crate::server::postgres_version;
use crate::world::{self, World};

/// The longest pause in writes for a lost standby: its detection and one restart. `wal_sender_timeout` alone is longer.
const BRIEF: Duration = Duration::from_secs(4);

/// The same if crash recovery, or an election and a promotion, come on top.
const FEW_SECONDS: Duration = Duration::from_secs(8);

/// The outcome of a switchover that is requested now.
pub(super) fn switchover(world: &mut World, primary: &str, candidate: &str) -> JoinHandle<Result<(), String>> {
    let (leader, candidate) = (Some(primary.try_into().unwrap()), Some(candidate.try_into().unwrap()));
    let (client, body) =
        (world.member(primary).client(), SwitchoverBody { leader, candidate, scheduled_at: None, force: false });
    tokio::spawn(async move { client.switchover(&body).await.map(drop).map_err(|error| error.to_string()) })
}

async fn restart(world: &mut World, name: &str) {
    let restarted = world.member(name).client().restart(&RestartBody::default()).await;
    restarted.unwrap_or_else(|error| panic!("{error}\n{}", world.logs()));
}

/// Like a host without power, it closes no connection.
pub(super) fn silence(world: &mut World, name: &str) {
    world.member(name).freeze_agent();
    world.member(name).freeze_postgres();
}

/// `one` is the primary. Returns its synchronous standby and the other one.
async fn roles(world: &mut World) -> (&'static str, &'static str) {
    let (sync, other) = if world.await_sync(SOON).await == "two" { ("two", "three") } else { ("three", "two") };
    make_worms(world, "one", 0).await;
    world.await_heir("one", sync, SOON).await;
    (sync, other)
}

/// While this process is suspended, a stop stays in one phase.
async fn pid_of(world: &mut World, name: &str, kind: &str) -> nix::unistd::Pid {
    let sql = format!("SELECT pid::text FROM pg_stat_activity WHERE backend_type = '{kind}'");
    nix::unistd::Pid::from_raw(ask(world, name, &sql).await.parse().unwrap())
}

async fn await_log(world: &mut World, name: &str, file: &str, text: &str) {
    let path = world.member(name).dir.join(file);
    wait_while!(!std::fs::read_to_string(&path).unwrap().contains(text), SOON, "no `{text}`\n{}", world.logs());
}

/// Asserts that writes continue on `primary`, have paused for less than `limit`, and are all there.
async fn verify(world: &mut World, writer: Writer, primary: &str, limit: Duration) {
    assert_eq!(world.await_primary(&[], SOON).await, primary, "{}", world.logs());
    let more = format!("SELECT (count(*) > {} + 2)::text FROM worms", count(world, primary).await);
    await_answer(world, primary, &more, "true").await;
    let (rows, longest) = writer.end().await;
    eprintln!("longest pause: {longest:?}");
    assert!(longest < limit, "writes paused for {longest:?}\n{}", world.logs());
    assert!(count(world, primary).await >= rows, "acknowledged rows were lost");
}

async fn begin_writes(world: &mut World, primary: &str) -> Writer {
    let writer = Writer::begin(world);
    await_answer(world, primary, "SELECT (count(*) > 2)::text FROM worms", "true").await;
    writer
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_fails_during_the_checkpoint_calls_a_switchover_off() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members([""; 3]).await;
    let (sync, _) = roles(&mut world).await;
    let (postmaster, checkpointer) =
        (world.member("one").postmaster(), pid_of(&mut world, "one", "checkpointer").await);
    let writer = begin_writes(&mut world, "one").await;
    kill(checkpointer, Signal::SIGSTOP).unwrap();
    let outcome = switchover(&mut world, "one", sync);
    await_log(&mut world, "one", "agent.log", "handing_over").await;
    // Its agent still responds, so only the missing confirmations show the fault.
    world.member(sync).freeze_postgres();
    let why = outcome.await.unwrap().unwrap_err();
    kill(checkpointer, Signal::SIGCONT).unwrap();
    assert!(why.contains(&format!("{sync} has stopped confirming WAL")), "{why}");
    verify(&mut world, writer, "one", BRIEF).await;
    assert_eq!(world.member("one").postmaster(), postmaster);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_fails_during_the_checkpoint_of_a_restart_is_replaced() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members([""; 3]).await;
    let (sync, _) = roles(&mut world).await;
    let checkpointer = pid_of(&mut world, "one", "checkpointer").await;
    let writer = begin_writes(&mut world, "one").await;
    kill(checkpointer, Signal::SIGSTOP).unwrap();
    let client = world.member("one").client();
    let restart = tokio::spawn(async move { client.restart(&RestartBody::default()).await.is_ok() });
    await_log(&mut world, "one", "agent.log", "restarting").await;
    silence(&mut world, sync);
    tokio::time::timeout(BRIEF, make_worms(&mut world, "one", 1)).await.expect("commits wait for the lost standby");
    kill(checkpointer, Signal::SIGCONT).unwrap();
    assert!(restart.await.unwrap(), "{}", world.logs());
    verify(&mut world, writer, "one", BRIEF).await;
}

/// Requests a switchover to `candidate`, and silences `lost` after the shutdown has begun and before its checkpoint.
async fn lose_during_shutdown(world: &mut World, candidate: &str, lost: &str) -> Result<(), String> {
    let walwriter = pid_of(world, "one", "walwriter").await;
    kill(walwriter, Signal::SIGSTOP).unwrap();
    let outcome = switchover(world, "one", candidate);
    await_log(world, "one", "state/postgres.log", "received fast shutdown request").await;
    silence(world, lost);
    kill(walwriter, Signal::SIGCONT).unwrap();
    outcome.await.unwrap()
}

/// From now on, every request for the current segments of `primary` hangs.
async fn hang_archive(world: &mut World, primary: &str) {
    let mut segment = Segment::parse(&ask(world, primary, CURRENT_SEGMENT).await).unwrap();
    for _ in 0..3 {
        nix::unistd::mkfifo(&world.archive().join(segment.to_string()), Mode::from_bits_truncate(0o644)).unwrap();
        segment = Segment::of(segment.timeline, segment.end(SegmentSize::USUAL), SegmentSize::USUAL);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_loses_candidate_and_archive_during_its_shutdown_starts_again() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members([""; 3]).await;
    let (sync, _) = roles(&mut world).await;
    let writer = begin_writes(&mut world, "one").await;
    hang_archive(&mut world, "one").await;
    let why = lose_during_shutdown(&mut world, sync, sync).await.unwrap_err();
    assert!(why.contains(&format!("{sync} has not responded")), "{why}");
    verify(&mut world, writer, "one", BRIEF).await;
    assert!(ask(&mut world, "one", CURRENT_SEGMENT).await.starts_with("00000001"), "it has left its timeline");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_switchover_outlasts_the_loss_of_the_third_member_and_the_archive() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members([""; 3]).await;
    let (sync, other) = roles(&mut world).await;
    let writer = begin_writes(&mut world, "one").await;
    hang_archive(&mut world, "one").await;
    lose_during_shutdown(&mut world, sync, other).await.unwrap();
    verify(&mut world, writer, sync, BRIEF).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_primary_waits_for_neither_a_lost_candidate_nor_the_archive() {
    if !world::is_possible() {
        return;
    }
    for synchronous in [true, false] {
        let (mut world, primary, standby) = two_members().await;
        make_worms(&mut world, &primary, 0).await;
        world.await_heir(&primary, &standby, SOON).await;
        if !synchronous {
            world.configure(&primary, json!({"synchronous_mode": false})).await;
            world.await_async(&primary, SOON).await;
        }
        let writer = begin_writes(&mut world, &primary).await;
        hang_archive(&mut world, &primary).await;
        let walwriter = pid_of(&mut world, &primary, "walwriter").await;
        kill(walwriter, Signal::SIGSTOP).unwrap();
        let outcome = switchover(&mut world, &primary, &standby);
        await_log(&mut world, &primary, "state/postgres.log", "received fast shutdown request").await;
        // Its PostgreSQL confirms the last WAL, so the lock is released.
        world.member(&standby).freeze_agent();
        kill(walwriter, Signal::SIGCONT).unwrap();
        await_log(&mut world, &primary, "agent.log", "handed_over").await;
        let why = outcome.await.unwrap().unwrap_err();
        assert!(why.contains(&format!("{standby} did not take over")), "{why}");
        verify(&mut world, writer, &primary, FEW_SECONDS).await;
        assert!(!world.member(&primary).log().contains("the archive does not respond"), "{}", world.logs());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_without_standbys_restarts_although_the_archive_hangs() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    world.member(&standby).stop();
    make_worms(&mut world, &primary, 0).await;
    hang_archive(&mut world, &primary).await;
    let writer = begin_writes(&mut world, &primary).await;
    restart(&mut world, &primary).await;
    verify(&mut world, writer, &primary, BRIEF).await;
}

/// Begins a query that ignores the shutdown, as a function without `CHECK_FOR_INTERRUPTS` does: the program that it waits for ignores
/// signals.
async fn begin_stuck_query(world: &mut World, name: &str) {
    let client = world.member(name).connect().await.unwrap();
    let sql = "COPY (SELECT) TO PROGRAM 'trap \"\" INT TERM; exec sleep 300'";
    tokio::spawn(async move { client.batch_execute(sql).await });
    let runs =
        "SELECT count(*)::text FROM pg_stat_activity WHERE query LIKE 'COPY%' AND query_start < now() - interval '1 s'";
    await_answer(world, name, runs, "1").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_that_ignores_interrupts_delays_a_switchover_only_briefly() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    make_worms(&mut world, &primary, 0).await;
    world.await_heir(&primary, &standby, SOON).await;
    // Not even these commits are lost, although nothing else flushes them.
    world.configure(&primary, json!({"postgresql": {"parameters": {"wal_writer_delay": "10s"}}})).await;
    await_shown(&mut world, &primary, "wal_writer_delay", "10s").await;
    begin_stuck_query(&mut world, &primary).await;
    let client = world.member(&primary).connect().await.unwrap();
    client.batch_execute("SET synchronous_commit = off").await.unwrap();
    let outcome = switchover(&mut world, &primary, &standby);
    let mut rows = 0;
    while client.batch_execute("INSERT INTO worms DEFAULT VALUES").await.is_ok() {
        rows += 1;
    }
    let begun = Instant::now();
    outcome.await.unwrap().unwrap();
    make_worms(&mut world, &standby, 1).await;
    eprintln!("without writes for {:?}", begun.elapsed());
    assert!(begun.elapsed() < FEW_SECONDS, "{}", world.logs());
    assert!(count(&mut world, &standby).await > rows, "acknowledged rows were lost\n{}", world.logs());
    let log = world.member(&primary).log();
    assert!(log.lines().any(|line| line.contains("ignores the shutdown") && line.contains("COPY")), "{log}");
    world.await_standbys(&[&primary], SOON).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_that_ignores_interrupts_delays_a_restart_only_briefly() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    make_worms(&mut world, &primary, 0).await;
    for name in [&standby, &primary] {
        world.await_heir(&primary, &standby, SOON).await;
        begin_stuck_query(&mut world, name).await;
        let (writer, begun) = (begin_writes(&mut world, &primary).await, Instant::now());
        restart(&mut world, name).await;
        assert!(begun.elapsed() < 2 * FEW_SECONDS, "{}", world.logs());
        verify(&mut world, writer, &primary, FEW_SECONDS).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_that_neither_read_nor_log_in_leave_a_shutdown_clean() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    world.await_heir(&primary, &standby, SOON).await;
    let client = world.member(&primary).connect().await.unwrap();
    let unread = client.copy_out("COPY (SELECT generate_series(1, 1e9::int)) TO STDOUT").await.unwrap();
    let blocked = "SELECT count(*)::text FROM pg_stat_activity WHERE wait_event = 'ClientWrite'";
    await_answer(&mut world, &primary, blocked, "1").await;
    let walwriter = pid_of(&mut world, &primary, "walwriter").await;
    kill(walwriter, Signal::SIGSTOP).unwrap();
    let outcome = switchover(&mut world, &primary, &standby);
    await_log(&mut world, &primary, "state/postgres.log", "received fast shutdown request").await;
    let (mute, begun) =
        (std::net::TcpStream::connect(("127.0.0.1", world.member(&primary).postgres_port)).unwrap(), Instant::now());
    // Connections are accepted in order, so that one has its process too.
    assert!(world.member(&primary).connect().await.is_err());
    kill(walwriter, Signal::SIGCONT).unwrap();
    outcome.await.unwrap().unwrap();
    assert!(begun.elapsed() < FEW_SECONDS, "{}", world.logs());
    assert!(!world.member(&primary).log().contains("immediate mode"), "{}", world.logs());
    drop((unread, mute));
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_leave_room_for_prepared_transactions_and_origins() {
    if !world::is_possible() {
        return;
    }
    let defaults = "[postgres.defaults]\nmax_prepared_transactions = \"5\"\nmax_replication_slots = \"20\"\n\
                    max_locks_per_transaction = \"500\"\n[archive]";
    let (mut world, primary, standby) = two_members_with(|text| text.replace("[archive]", defaults)).await;
    let for_origins = if postgres_version().has_replication_origin_limit() {
        "max_active_replication_origins"
    } else {
        "max_replication_slots"
    };
    world.configure(&primary, json!({"postgresql": {"parameters": {for_origins: 20}}})).await;
    await_answer(
        &mut world,
        &primary,
        &format!("SELECT max(setting) FROM pg_file_settings WHERE name = '{for_origins}'"),
        "20",
    )
    .await;
    restart(&mut world, &primary).await;
    world.await_heir(&primary, &standby, SOON).await;
    let client = world.member(&primary).connect().await.unwrap();
    for sql in [
        "SELECT pg_replication_origin_create('o' || n), pg_replication_origin_advance('o' || n, '1/1') FROM generate_series(1, 12) n",
        "BEGIN; SELECT count(pg_advisory_xact_lock(n)) FROM generate_series(1, 20000) n; PREPARE TRANSACTION 'many locks'",
        "BEGIN; CREATE TABLE pending (); PREPARE TRANSACTION 'a table'",
    ] {
        client.batch_execute(sql).await.unwrap();
    }

    // Until a checkpoint only the WAL has them, so the change is accepted.
    let lower = json!({"max_prepared_transactions": 1, for_origins: 10, "max_locks_per_transaction": 10});
    world.configure(&primary, json!({"postgresql": {"parameters": lower}})).await;
    restart(&mut world, &primary).await;
    assert_eq!(world.await_primary(&[], SOON).await, primary, "{}", world.logs());
    assert_eq!(ask(&mut world, &primary, "SELECT count(*)::text FROM pg_prepared_xacts").await, "2");
    await_shown(&mut world, &primary, for_origins, "12").await;
    let text = await_finding(&mut world, &primary, "setting_kept").await;
    assert!(text.contains("prepared transactions") || text.contains("replication origins"), "{text}");

    let why = refused(&mut world, &primary, json!({"max_prepared_transactions": 0})).await;
    assert!(why.contains("the number of prepared transactions, which is 2"), "{why}");
    let why = refused(&mut world, &primary, json!({for_origins: 11})).await;
    assert!(why.contains("the number of replication origins, which is 12"), "{why}");
}
