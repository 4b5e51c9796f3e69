//! Logical consumers and other replication clients never block the cluster, and never miss a change without an error.

use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pgha_core::wire::rest::{RestartBody, SwitchoverBody};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::misconfiguration::await_finding;
use super::{SOON, await_answer, make_worms, place};
use crate::world::{self, World};

/// Far below `wal_sender_timeout`, with room for a loaded machine.
const PROMPTLY: Duration = Duration::from_secs(15);

const CHANGES: &str =
    "SELECT count(*)::text FROM pg_logical_slot_get_changes('cdc', NULL, NULL) WHERE data LIKE 'table public.worms%'";
const HAS_SLOT: &str =
    "SELECT count(*)::text FROM pg_replication_slots WHERE slot_name = 'cdc' AND wal_status <> 'lost'";
/// More than the buffers of a connection hold, in one transaction.
const BULK: &str = "CREATE TABLE bulk AS SELECT repeat('x', 1000) FROM generate_series(1, 12000)";

/// `one` leads, `two` is its standby, and both have the permanent slot `cdc`. No timeout of Postgres ends a stalled client.
///
/// It is a `failover` slot if that is asked for and the server has them; otherwise the agent copies it.
async fn with_slot(synchronous: bool, failover: bool) -> World {
    let mut world = World::new();
    for name in ["one", "two"] {
        world.add(name);
        let more = "wal_level = \"logical\"\nwal_sender_timeout = \"0\"\ntcp_user_timeout = \"0\"\nshared_buffers";
        world.member(name).edit(|text| text.replace("shared_buffers", more));
        world.member(name).start();
        world.await_primary(&[], SOON).await;
    }
    // A standby can copy only a slot whose WAL it has.
    world.await_standbys(&["two"], SOON).await;
    let failover = failover && crate::server::postgres_version().has_failover_slots();
    if !failover {
        run(&mut world, "one", "SELECT pg_create_logical_replication_slot('cdc', 'test_decoding')").await;
    }
    let slots = json!({"cdc": {"type": "logical", "database": "postgres", "plugin": "test_decoding"}});
    world.configure("one", json!({"slots": slots, "synchronous_mode": synchronous})).await;
    if failover {
        super::failover_slots::await_synchronized(&mut world, "one", "two", "cdc").await;
    }
    await_answer(&mut world, "two", HAS_SLOT, "1").await;
    world.await_standbys(&["two"], SOON).await;
    world
}

async fn run(world: &mut World, name: &str, sql: &str) {
    let client = world.member(name).connect().await.unwrap();
    let done = tokio::time::timeout(SOON, client.batch_execute(sql)).await;
    assert!(matches!(done, Ok(Ok(()))), "{name}: {sql}: {done:?}\n{}", world.logs());
}

async fn changes(world: &mut World, name: &str) -> Result<String, String> {
    let row = world.member(name).connect().await.unwrap().query_one(CHANGES, &[]).await;
    row.map(|row| row.get(0)).map_err(|error| error.as_db_error().unwrap().message().to_owned())
}

async fn switch_over(world: &mut World, from: &str, to: &str) {
    world.await_heir(from, to, SOON).await;
    let (leader, candidate) = (Some(from.try_into().unwrap()), Some(to.try_into().unwrap()));
    let body = SwitchoverBody { leader, candidate, scheduled_at: None, force: false };
    let begun = Instant::now();
    let answer = world.member(from).authorized().switchover(&body).await;
    assert!(answer.is_ok() && begun.elapsed() < PROMPTLY, "{answer:?} after {:?}\n{}", begun.elapsed(), world.logs());
    eprintln!("switchover in {:?}", begun.elapsed());
    assert_eq!(world.await_primary(&[from], SOON).await, to);
    world.await_standbys(&[from], SOON).await;
}

async fn metric(world: &mut World, name: &str, metric: &str) -> Option<i64> {
    let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", world.member(name).rest_port)).await.unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    let sample = format!("{metric}{{scope=\"test\",name=\"{name}\",slot=\"cdc\"}} ");
    text.lines().find_map(|line| line.strip_prefix(&sample)?.parse().ok())
}

/// A replication client, which is killed when it is dropped.
struct Receiver(Child);

impl Receiver {
    /// Over the Unix socket as the superuser, or over TCP with the members' own role.
    fn start(world: &mut World, name: &str, tcp: bool, line: &str) -> Self {
        let member = world.member(name);
        let (program, arguments) = line.split_once(' ').unwrap();
        let mut command: Command = place::as_postgres(&crate::server::postgres_bin().join(program));
        command.args(arguments.split(' ')).current_dir(member.dir.join("state"));
        command.env("PGPORT", member.postgres_port.to_string()).env("PGUSER", "postgres");
        command.env("PGHOST", member.dir.join("run"));
        if tcp {
            command
                .env("PGHOST", "127.0.0.1")
                .env("PGUSER", "replicator")
                .env("PGPASSFILE", member.dir.join("run/pgpass"));
        }
        Self(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }

    /// Until it is frozen, it confirms what it receives and reconnects when it loses its connection.
    fn logical(world: &mut World, name: &str, tcp: bool, slot: &str) -> Self {
        let line = format!("pg_recvlogical -d postgres --start -f - --fsync-interval=0 --status-interval=1 -S {slot}");
        Self::start(world, name, tcp, &line)
    }

    fn freeze(&self) {
        kill(Pid::from_raw(self.0.id().cast_signed()), Signal::SIGSTOP).unwrap();
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

async fn await_senders(world: &mut World, name: &str, condition: &str, count: usize) {
    let sql =
        format!("SELECT count(*)::text FROM pg_stat_replication JOIN pg_stat_activity a USING (pid) WHERE {condition}");
    await_answer(world, name, &sql, &count.to_string()).await;
}

const STREAMS: &str = "a.application_name LIKE 'pg_%' AND sent_lsn IS NOT NULL";
const BLOCKED: &str = "wait_event = 'WalSenderWriteData'";

#[tokio::test(flavor = "multi_thread")]
async fn stalled_replication_clients_do_not_delay_a_switchover() {
    if !world::is_possible() {
        return;
    }
    let mut world = with_slot(true, true).await;
    let undeclared =
        "SELECT pg_create_logical_replication_slot(name, 'test_decoding') FROM unnest('{a,b}'::text[]) name";
    run(&mut world, "one", undeclared).await;
    let copies = "SELECT count(*)::text FROM pg_replication_slots WHERE slot_name IN ('a', 'b')";
    await_answer(&mut world, "two", copies, "2").await;
    world.await_standbys(&["two"], SOON).await;
    let _healthy = Receiver::logical(&mut world, "one", true, "b");
    let frozen = [
        Receiver::logical(&mut world, "one", false, "a"),
        Receiver::logical(&mut world, "one", true, "cdc"),
        Receiver::start(&mut world, "one", true, "pg_receivewal -D ."),
    ];
    await_senders(&mut world, "one", STREAMS, 4).await;
    frozen.iter().for_each(Receiver::freeze);
    let backup = Receiver::start(&mut world, "one", true, "pg_basebackup -D - -Ft -X none -c fast -r 32k");
    await_answer(&mut world, "one", "SELECT phase FROM pg_stat_progress_basebackup", "streaming database files").await;
    backup.freeze();
    make_worms(&mut world, "one", 3).await;
    run(&mut world, "one", BULK).await;
    await_senders(&mut world, "one", &format!("{BLOCKED} AND query NOT LIKE '%SLOT \"b\"%'"), 2).await;
    switch_over(&mut world, "one", "two").await;
    let log = world.member("one").log();
    assert!(!log.contains("rewound") && !log.contains("killing"), "the shutdown was not clean\n{log}");
    make_worms(&mut world, "two", 2).await;
    assert_eq!(changes(&mut world, "two").await.as_deref(), Ok("5"));

    // Stopping the agent does not wait either. This walsender is not blocked: it only gets no confirmation.
    let unconfirming = Receiver::logical(&mut world, "two", false, "cdc");
    await_senders(&mut world, "two", STREAMS, 1).await;
    unconfirming.freeze();
    make_worms(&mut world, "two", 1).await;
    let begun = Instant::now();
    world.member("two").stop();
    assert!(begun.elapsed() < PROMPTLY, "{:?}\n{}", begun.elapsed(), world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_slot_gives_errors_until_an_operator_recreates_it() {
    if !world::is_possible() {
        return;
    }
    let mut world = with_slot(true, false).await;
    let limits = json!({"max_slot_wal_keep_size": "32MB", "wal_keep_size": "0"});
    world.configure("one", json!({"postgresql": {"parameters": limits}})).await;
    for name in ["one", "two"] {
        await_answer(&mut world, name, "SHOW max_slot_wal_keep_size", "32MB").await;
    }
    let stalled = Receiver::logical(&mut world, "one", false, "cdc");
    await_senders(&mut world, "one", STREAMS, 1).await;
    stalled.freeze();
    run(&mut world, "one", BULK).await;
    await_senders(&mut world, "one", BLOCKED, 1).await;
    for _ in 0..4 {
        run(&mut world, "one", "SELECT pg_switch_wal()").await;
        make_worms(&mut world, "one", 1).await;
    }
    assert!(await_finding(&mut world, "one", "slot_at_risk").await.contains("cdc"));
    assert!(metric(&mut world, "one", "pgha_slot_safe_wal_bytes").await.is_some_and(|bytes| bytes < 16 << 20));
    // The checkpoint has to terminate the stalled walsender.
    run(&mut world, "one", "CHECKPOINT").await;
    assert!(await_finding(&mut world, "one", "logical_slot_lost").await.contains("invalidated"));
    assert_eq!(metric(&mut world, "one", "pgha_slot_lost").await, Some(1));
    world.member("one").authorized().restart(&RestartBody::default()).await.unwrap();
    assert_eq!(world.await_primary(&[], SOON).await, "one");
    await_finding(&mut world, "one", "logical_slot_lost").await;
    assert!(changes(&mut world, "one").await.unwrap_err().contains("can no longer"));

    // A restartpoint invalidates the copy, so the next primary has none.
    world.await_standbys(&["two"], SOON).await;
    run(&mut world, "two", "CHECKPOINT").await;
    await_answer(&mut world, "two", "SELECT count(*)::text FROM pg_replication_slots", "0").await;
    switch_over(&mut world, "one", "two").await;
    assert!(await_finding(&mut world, "two", "logical_slot_lost").await.contains("missing"));
    assert!(changes(&mut world, "two").await.unwrap_err().contains("cannot use physical replication slot"));

    run(&mut world, "two", "SELECT pg_drop_replication_slot('cdc')").await;
    run(&mut world, "two", "SELECT pg_create_logical_replication_slot('cdc', 'test_decoding')").await;
    make_worms(&mut world, "two", 2).await;
    assert_eq!(changes(&mut world, "two").await.as_deref(), Ok("2"));
    await_answer(&mut world, "one", HAS_SLOT, "1").await;
    assert_eq!(metric(&mut world, "two", "pgha_slot_lost").await, Some(0));

    // A changed declaration recreates nothing either; the standby follows the operator's new slot.
    world.configure("two", json!({"slots": {"cdc": {"plugin": "pgoutput"}}})).await;
    await_finding(&mut world, "two", "logical_slot_differs").await;
    let again = "SELECT pg_drop_replication_slot('cdc'), pg_create_logical_replication_slot('cdc', 'pgoutput')";
    run(&mut world, "two", again).await;
    let outdated = "SELECT count(*)::text FROM pg_replication_slots WHERE plugin = 'test_decoding'";
    await_answer(&mut world, "one", outdated, "0").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_is_ahead_after_a_failover_is_reported() {
    if !world::is_possible() {
        return;
    }
    let mut world = with_slot(false, false).await;
    world.configure("one", json!({"maximum_lag_on_failover": 1 << 30})).await;
    world.await_async("one", SOON).await;
    make_worms(&mut world, "one", 1).await;
    await_answer(&mut world, "two", "SELECT count(*)::text FROM worms", "1").await;
    // The standby receives nothing more.
    let client = world.member("one").connect().await.unwrap();
    let sender = client.query_one("SELECT pid FROM pg_stat_replication", &[]).await.unwrap().get(0);
    kill(Pid::from_raw(sender), Signal::SIGSTOP).unwrap();
    make_worms(&mut world, "one", 2).await;
    assert_eq!(changes(&mut world, "one").await.as_deref(), Ok("3"));
    // This saves the slot. Two later observations of the agent mean that it has published the position in between.
    run(&mut world, "one", "CHECKPOINT").await;
    for _ in 0..2 {
        let begun = Instant::now();
        wait_while!(
            {
                let asked = begun.elapsed().as_millis();
                let why = world.member("one").why().await;
                why.and_then(|why| why.looked_ms_ago).is_none_or(|ago| u128::from(ago) + 500 >= asked)
            },
            SOON,
            "the agent makes no progress\n{}",
            world.logs()
        );
    }
    world.member("one").power_off();
    assert_eq!(world.await_primary(&["one"], SOON).await, "two");
    let reported = await_finding(&mut world, "two", "logical_slot_ahead").await;
    assert_eq!(metric(&mut world, "two", "pgha_slot_ahead").await, Some(1));
    // The copy has stayed before the fork point, so it skips no new change.
    make_worms(&mut world, "two", 4).await;
    assert!(matches!(changes(&mut world, "two").await.as_deref(), Ok("4" | "5")));
    world.member("one").start();
    assert_eq!(await_finding(&mut world, "one", "logical_slot_ahead").await, reported);
}
