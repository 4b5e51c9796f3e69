//! The server library: no client, consumer or publisher learns of a commit that the synchronous standby lacks.

use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pgha_core::wire::rest::RestartBody;
use serde_json::json;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::misconfiguration::await_finding;
use super::topology::ask;
use super::{SOON, await_answer, count, make_worms, place, two_members_with};
use crate::server::postgres_bin;
use crate::world::{self, PASSWORD, World};

/// Without the library, each of the answers that must not come takes a fraction of this.
const SILENCE: Duration = Duration::from_secs(2);
const INSERT: &str = "INSERT INTO worms DEFAULT VALUES";
const WAITING: &str = "SELECT count(*)::text FROM pg_stat_activity WHERE wait_event = 'SyncRep'";

/// Strict mode keeps the primary from going on alone, and the failover delay from being fenced.
async fn strict_pair() -> (World, String, String) {
    let more = "wal_level = \"logical\"\nmax_prepared_transactions = \"5\"\nwal_receiver_status_interval = \"1s\"\n\
                log_min_duration_statement = \"1s\"\nshared_preload_libraries = \"pg_stat_statements\"\nshared_buffers";
    let edit = |text: &str| text.replace("shared_buffers", more).replace("[rest]", "failover_delay = \"30s\"\n[rest]");
    let (mut world, primary, standby) = two_members_with(edit).await;
    world.configure(&primary, json!({"synchronous_mode_strict": true})).await;
    make_worms(&mut world, &primary, 0).await;
    (world, primary, standby)
}

/// A standby that neither receives nor confirms WAL, until this is dropped.
struct Stall(Pid);

impl Stall {
    async fn of(world: &mut World, standby: &str) -> Self {
        let pid =
            Pid::from_raw(ask(world, standby, "SELECT pid::text FROM pg_stat_wal_receiver").await.parse().unwrap());
        kill(pid, Signal::SIGSTOP).unwrap();
        Self(pid)
    }
}

impl Drop for Stall {
    fn drop(&mut self) {
        let _ = kill(self.0, Signal::SIGCONT);
    }
}

/// Runs statements in a new session. The task tells whether they succeeded.
async fn begin(world: &mut World, name: &str, sql: &str) -> JoinHandle<bool> {
    let (client, sql) = (world.member(name).connect().await.unwrap(), sql.to_owned());
    tokio::spawn(async move { client.batch_execute(&sql).await.is_ok() })
}

async fn succeeds(statement: JoinHandle<bool>) -> bool {
    timeout(SOON, statement).await.expect("the statement ends").unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canceled_or_terminated_commit_keeps_waiting_and_stays_invisible() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = strict_pair().await;
    for function in ["pg_cancel_backend", "pg_terminate_backend"] {
        let before = count(&mut world, &primary).await;
        for name in ["committed", "rolled back"] {
            let prepare = format!("BEGIN; {INSERT}; PREPARE TRANSACTION '{name}'");
            assert!(succeeds(begin(&mut world, &primary, &prepare).await).await);
        }
        let stall = Stall::of(&mut world, &standby).await;
        let prepare = format!("BEGIN; {INSERT}; PREPARE TRANSACTION '{function}'");
        let mut commits = Vec::new();
        for sql in [INSERT, &prepare, "COMMIT PREPARED 'committed'", "ROLLBACK PREPARED 'rolled back'"] {
            commits.push(begin(&mut world, &primary, sql).await);
        }
        let procedure =
            begin(&mut world, &primary, &format!("DO $$ BEGIN LOOP {INSERT}; COMMIT; END LOOP; END $$")).await;
        let query = begin(&mut world, &primary, &format!("{INSERT}; SELECT pg_sleep(600)")).await;
        let blocked = "FROM pg_stat_activity WHERE wait_event IN ('SyncRep', 'PgSleep')";
        await_answer(&mut world, &primary, &format!("SELECT count(*)::text {blocked}"), "6").await;
        assert_eq!(ask(&mut world, &primary, &format!("SELECT count({function}(pid))::text {blocked}")).await, "6");
        assert!(!succeeds(query).await, "{function} does not interrupt a query");
        sleep(SILENCE).await;
        assert!(!commits.iter().any(JoinHandle::is_finished), "{function} has ended a wait\n{}", world.logs());
        assert_eq!(count(&mut world, &primary).await, before, "after {function}");

        drop(stall);
        for commit in commits {
            // A session that is terminated may not get to report its commit.
            assert!(succeeds(commit).await || function == "pg_terminate_backend");
        }
        assert!(!succeeds(procedure).await, "a procedure ends after its commit");
        assert_eq!(count(&mut world, &primary).await, before + 3);
        world.await_heir(&primary, &standby, SOON).await;
    }
    // The operator's own library is loaded, and the programs that the server runs are free of pgha's.
    let usual = "CREATE EXTENSION IF NOT EXISTS pg_stat_statements; TABLE pg_stat_statements; COPY worms TO PROGRAM 'cat >/dev/null'";
    assert!(succeeds(begin(&mut world, &primary, usual).await).await, "{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_ends_without_a_standby_and_shows_nothing_until_one_confirms() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = strict_pair().await;
    let stall = Stall::of(&mut world, &standby).await;
    let commit = begin(&mut world, &primary, INSERT).await;
    await_answer(&mut world, &primary, WAITING, "1").await;
    world.member(&primary).authorized().restart(&RestartBody::default()).await.unwrap();
    assert!(!succeeds(commit).await, "the commit was acknowledged");
    assert_eq!(world.await_primary(&[], SOON).await, primary);

    let port = world.member(&primary).postgres_port;
    let mut read = tokio::spawn(async move {
        let client = world::connect(port, "postgres").await.unwrap();
        client.query_one("SELECT count(*) FROM worms", &[]).await.unwrap().get::<_, i64>(0)
    });
    assert!(timeout(SILENCE, &mut read).await.is_err(), "the commit is visible\n{}", world.logs());
    drop(stall);
    assert_eq!(timeout(SOON, read).await.expect("the standby confirms it").unwrap(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_read_lease_each_answer_needs_the_standby() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = strict_pair().await;
    let session = world.member(&primary).connect().await.unwrap();
    session.batch_execute("CREATE UNLOGGED SEQUENCE ids").await.unwrap();
    let questions = ["TABLE worms", "SELECT pg_advisory_lock(1)", "SELECT nextval('ids')", "SELECT 1/0"];
    let mut sessions = Vec::new();
    for _ in questions {
        sessions.push(world.member(&primary).connect().await.unwrap());
    }
    let rows = world.member(&primary).connect().await.unwrap();
    world.member(&primary).freeze_agent();
    sleep(SILENCE).await;
    timeout(SOON, session.batch_execute("TABLE worms"))
        .await
        .expect("the standby answers in place of the agent")
        .unwrap();

    let _stall = Stall::of(&mut world, &standby).await;
    let ask = |(client, sql): (tokio_postgres::Client, &'static str)| {
        tokio::spawn(async move { client.batch_execute(sql).await.is_ok() })
    };
    let mut answers: Vec<_> = sessions.into_iter().zip(questions).map(ask).collect();
    // A long result leaves the server before it is complete.
    answers.push(tokio::spawn(async move {
        let stream = rows.simple_query_raw("SELECT generate_series(1, 1000000)").await.unwrap();
        futures_util::StreamExt::next(&mut std::pin::pin!(stream)).await.is_some_and(|first| first.is_ok())
    }));
    sleep(SILENCE).await;
    assert_eq!(answers.iter().map(JoinHandle::is_finished).collect::<Vec<_>>(), [false; 5]);

    world.member(&primary).thaw_agent();
    for (answer, expected) in answers.into_iter().zip([true, true, true, false, true]) {
        assert_eq!(succeeds(answer).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_gets_only_what_the_standby_has() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = strict_pair().await;
    let poller = world.member(&primary).connect().await.unwrap();
    let create = "SELECT pg_create_logical_replication_slot('polled', 'test_decoding', temporary => true)";
    poller.batch_execute(create).await.unwrap();
    let (file, port) = (world.member(&primary).dir.join("changes"), world.member(&primary).postgres_port);
    let mut consumer = place::as_postgres(&postgres_bin().join("pg_recvlogical"));
    consumer.args(["--dbname", &format!("host=127.0.0.1 port={port} dbname=postgres"), "--slot=streamed"]);
    consumer.args(["--create-slot", "--start", "--no-loop", "--file"]).arg(&file).env("PGPASSWORD", PASSWORD);
    let mut consumer = tokio::process::Command::from(consumer).stdin(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    let streams = "SELECT count(*)::text FROM pg_stat_replication WHERE application_name = 'pg_recvlogical' AND state = 'streaming'";
    await_answer(&mut world, &primary, streams, "1").await;
    let received = || std::fs::read_to_string(&file).unwrap_or_default().matches("table public.worms").count();
    make_worms(&mut world, &primary, 1).await;
    wait_while!(received() == 0, SOON, "the consumer gets nothing\n{}", world.logs());
    // The standby restarts to copy the slot.
    await_answer(
        &mut world,
        &standby,
        "SELECT count(*)::text FROM pg_replication_slots WHERE slot_name = 'streamed'",
        "1",
    )
    .await;
    world.await_standbys(&[&standby], SOON).await;
    world.await_heir(&primary, &standby, SOON).await;

    let stall = Stall::of(&mut world, &standby).await;
    let commit = begin(&mut world, &primary, INSERT).await;
    await_answer(&mut world, &primary, WAITING, "1").await;
    let mut polled = tokio::spawn(async move {
        let changes = "SELECT count(*) FROM pg_logical_slot_get_changes('polled', NULL, NULL) WHERE data LIKE 'table%'";
        poller.query_one(changes, &[]).await.unwrap().get::<_, i64>(0)
    });
    assert!(timeout(SILENCE, &mut polled).await.is_err(), "the function returns an unconfirmed commit");
    assert_eq!(received(), 1, "the stream has an unconfirmed commit");

    drop(stall);
    assert!(succeeds(commit).await);
    assert_eq!(timeout(SOON, polled).await.unwrap().unwrap(), 2);
    wait_while!(received() != 2, SOON, "the consumer does not continue\n{}", world.logs());
    consumer.kill().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_confirms_only_what_the_standby_has() {
    if !world::is_possible() {
        return;
    }
    let mut source = World::new();
    source.add("shop");
    source.member("shop").edit(|text| text.replace("shared_buffers", "wal_level = \"logical\"\nshared_buffers"));
    source.member("shop").start();
    let (mut world, primary, standby) = strict_pair().await;
    source.await_primary(&[], SOON).await;
    make_worms(&mut source, "shop", 1).await;
    assert!(succeeds(begin(&mut source, "shop", "CREATE PUBLICATION shop FOR ALL TABLES").await).await);
    let publisher =
        format!("host=127.0.0.1 port={} dbname=postgres password={PASSWORD}", source.member("shop").postgres_port);
    let subscribe = format!("CREATE SUBSCRIPTION imports CONNECTION '{publisher}' PUBLICATION shop");
    assert!(succeeds(begin(&mut world, &primary, &subscribe).await).await, "{}", world.logs());
    await_answer(&mut world, &primary, "SELECT srsubstate::text FROM pg_subscription_rel", "r").await;

    let stall = Stall::of(&mut world, &standby).await;
    // The worker may already be waiting to report an earlier position, and applies nothing until then.
    make_worms(&mut source, "shop", 1).await;
    let end = ask(&mut source, "shop", "SELECT pg_current_wal_lsn()::text").await;
    let is_confirmed =
        format!("SELECT (confirmed_flush_lsn >= '{end}')::text FROM pg_replication_slots WHERE slot_name = 'imports'");
    sleep(SILENCE * 2).await;
    assert_eq!(ask(&mut source, "shop", &is_confirmed).await, "false");

    drop(stall);
    await_answer(&mut source, "shop", &is_confirmed, "true").await;
    await_answer(&mut world, &standby, "SELECT count(*)::text FROM worms", "2").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_without_the_library_starts_and_is_reported() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    world.add("one");
    let obstacle = world.member("one").dir.join("state/libpgha.so");
    std::fs::create_dir(&obstacle).unwrap();
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    await_finding(&mut world, "one", "preload_missing").await;
    assert!(world.member("one").status().await.unwrap().pending_restart);

    std::fs::remove_dir(&obstacle).unwrap();
    world.member("one").authorized().restart(&RestartBody::default()).await.unwrap();
    await_answer(&mut world, "one", "SHOW pgha.library", &pgha_preload::environment::REVISION.to_string_lossy()).await;
    wait_while!(world.member("one").status().await.is_none_or(|it| it.pending_restart), SOON, "{}", world.logs());
}
