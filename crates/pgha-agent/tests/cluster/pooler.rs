//! Clients of the pooler wait through planned stops and failovers, and get no errors.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use pgha_core::wire::rest::{ReconnectBody, RestartBody, SwitchoverBody};
use tokio::task::JoinSet;
use tokio_postgres::Client;

use super::misconfiguration::await_finding;
use super::topology::await_answer;
use super::{SOON, count, make_worms, stops};
use crate::balancer::{self, Balancer, PASSWORD, connect};
use crate::world::{MemberProcess, World};

const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
const HOLDING: &str = "drain: holding pooled logins";
pub(super) const WRITE: &[&str] = &["BEGIN", "INSERT INTO worms DEFAULT VALUES", "COMMIT"];
pub(super) const READ: &[&str] = &["BEGIN", "SELECT count(*) FROM worms", "COMMIT"];

/// A cluster with a balancer, its primary and its standby.
pub(super) async fn pooled_cluster() -> (World, Balancer, String, String) {
    pooled_cluster_of(&["one", "two"], 1).await
}

/// The same with these members, and this many processes for each port. The standby is the synchronous one.
async fn pooled_cluster_of(names: &[&str], processes: u8) -> (World, Balancer, String, String) {
    let mut world = World::new();
    for name in names {
        world.add(name);
    }
    let balancer = Balancer::start(&world, DRAIN_TIMEOUT, processes);
    world.members.iter_mut().for_each(MemberProcess::start);
    let primary = world.await_primary(&[], SOON).await;
    let standbys: Vec<&str> = names.iter().copied().filter(|name| *name != primary).collect();
    world.await_standbys(&standbys, SOON).await;
    let standby = world.await_sync(SOON).await;
    make_worms(&mut world, &primary, 0).await;
    let roles = format!(
        "CREATE ROLE lookup LOGIN SUPERUSER PASSWORD '{PASSWORD}'; \
         CREATE ROLE app LOGIN PASSWORD '{PASSWORD}'; GRANT ALL ON worms TO app"
    );
    world.member(&primary).connect().await.unwrap().batch_execute(&roles).await.unwrap();
    world.await_heir(&primary, &standby, SOON).await;
    await_answer(&mut world, &standby, "SELECT count(*)::text FROM pg_roles WHERE rolname = 'app'", "1").await;
    (world, balancer, primary, standby)
}

pub(super) async fn application(port: u16) -> Client {
    connect(port, "app", "postgres").await.unwrap()
}

/// Clients that never retry. Half of them log in for each transaction.
pub(super) struct Load {
    stop: Arc<AtomicBool>,
    clients: JoinSet<Result<i64, tokio_postgres::Error>>,
}

impl Load {
    pub(super) fn begin(pools: &[(u16, &'static [&'static str])]) -> Self {
        let (stop, mut clients) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
        for ((port, statements), reconnects) in pools.iter().flat_map(|pool| [(*pool, false), (*pool, true)]) {
            let stop = stop.clone();
            clients.spawn(async move {
                let (mut client, mut written) = (connect(port, "app", "postgres").await?, 0);
                while !stop.load(Ordering::Relaxed) {
                    for statement in statements {
                        client.batch_execute(statement).await?;
                        tokio::time::sleep(Duration::from_millis(5)).await;
                    }
                    written += i64::from(statements == WRITE);
                    if reconnects {
                        client = connect(port, "app", "postgres").await?;
                    }
                }
                Ok(written)
            });
        }
        Self { stop, clients }
    }

    /// Asserts that no client got an error, and that the primary has exactly the acknowledged rows.
    pub(super) async fn verify(self, world: &mut World, balancer: &Balancer, primary: &str) {
        self.stop.store(true, Ordering::Relaxed);
        let results = tokio::time::timeout(SOON, self.clients.join_all()).await.expect("a client is still held");
        let written = results.into_iter().sum::<Result<i64, _>>();
        let written = written.unwrap_or_else(|error| panic!("{error:?}\n{}\n{}", balancer.log(), world.logs()));
        assert!(written > 0);
        assert_eq!(count(world, primary).await, written);
    }
}

pub(super) async fn switchover(world: &mut World, primary: &str, force: bool) -> Result<(), String> {
    let body = SwitchoverBody { leader: Some(primary.try_into().unwrap()), candidate: None, scheduled_at: None, force };
    world.member(primary).client().switchover(&body).await.map(drop).map_err(|error| error.to_string())
}

async fn restart(world: &mut World, member: &str) -> Result<(), String> {
    world.member(member).client().restart(&RestartBody::default()).await.map(drop).map_err(|error| error.to_string())
}

/// Returns a client in an open transaction, and the pid of its backend.
async fn open_transaction(port: u16) -> (Client, String) {
    let client = application(port).await;
    let answer = client.simple_query("BEGIN; SELECT pg_backend_pid()").await.unwrap();
    let pid = answer.iter().find_map(|message| match message {
        tokio_postgres::SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
        _ => None,
    });
    (client, pid.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_switchover_causes_no_error() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, standby) = pooled_cluster().await;
    let load = Load::begin(&[(balancer.write_port, WRITE), (balancer.read_port, READ)]);
    await_answer(&mut world, &primary, "SELECT (count(*) > 5)::text FROM worms", "true").await;
    switchover(&mut world, &primary, false).await.unwrap();
    load.verify(&mut world, &balancer, &standby).await;
    let log = world.member(&primary).log();
    assert!(log.contains("drain: complete") && !log.contains("drain: skipping"), "{log}");
    balancer.await_draining(false).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer 1.21: cargo xtask test --long versions"]
async fn all_processes_of_a_port_are_drained_and_deliver_cancel_requests() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, standby) = pooled_cluster_of(&["one", "two"], 3).await;
    for _ in 0..6 {
        let client = application(balancer.write_port).await;
        let cancel = async {
            let sleeping = "SELECT count(*)::text FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
            await_answer(&mut world, &primary, sleeping, "1").await;
            client.cancel_token().cancel_query(tokio_postgres::NoTls).await.unwrap();
        };
        let (slept, ()) = tokio::join!(client.batch_execute("SELECT pg_sleep(30)"), Box::pin(cancel));
        assert_eq!(slept.unwrap_err().code(), Some(&tokio_postgres::error::SqlState::QUERY_CANCELED));
    }
    let load = Load::begin(&[(balancer.write_port, WRITE), (balancer.read_port, READ)].repeat(3));
    await_answer(&mut world, &primary, "SELECT (count(*) > 20)::text FROM worms", "true").await;
    switchover(&mut world, &primary, false).await.unwrap();
    load.verify(&mut world, &balancer, &standby).await;
    let log = world.member(&primary).log();
    assert!(log.contains("drain: complete") && !log.contains("drain: skipping"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reconnecting_a_pool_while_it_refills_causes_no_error() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, _) = pooled_cluster().await;
    let load = Load::begin(&[(balancer.write_port, WRITE); 3]);
    for _ in 0..30 {
        application(balancer.write_port).await.batch_execute("SELECT").await.unwrap();
        world.member(&primary).client().reconnect_poolers(&ReconnectBody::default()).await.unwrap();
    }
    load.verify(&mut world, &balancer, &primary).await;
    assert!(!balancer.log().contains("server login has been failing"), "{}", balancer.log());
    balancer.await_row("SHOW CONFIG", &[("key", "default_pool_size"), ("value", "6")], true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_that_only_haproxy_knows_refuses_no_switchover() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, _) = pooled_cluster().await;
    let _stray = application(balancer.write_relay).await;
    switchover(&mut world, &primary, false).await.unwrap();
    assert!(world.member(&primary).log().contains("without a known transaction"), "{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_is_lost_during_the_drain_is_named_and_replaced() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, standby) = pooled_cluster_of(&["one", "two", "three"], 1).await;
    let load = Load::begin(&[(balancer.write_port, WRITE)]);
    let (open, _) = open_transaction(balancer.write_port).await;
    open.batch_execute("SELECT pg_logical_emit_message(true, 'test', '')").await.unwrap();
    let outcome = stops::switchover(&mut world, &primary, &standby);
    wait_while!(!world.member(&primary).log().contains("drain: checking"), SOON, "no drain\n{}", world.logs());
    stops::silence(&mut world, &standby);
    let begun = std::time::Instant::now();
    open.batch_execute("COMMIT").await.unwrap();
    eprintln!("commits waited for {:?}", begun.elapsed());
    assert!(begun.elapsed() < DRAIN_TIMEOUT, "{}", world.logs());
    let why = outcome.await.unwrap().unwrap_err();
    assert!(why.contains(&format!("{standby} has ")) && !why.contains("transaction"), "{why}");
    load.verify(&mut world, &balancer, &primary).await;
    balancer.await_draining(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restarts_and_a_shutdown_cause_no_error() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, standby) = pooled_cluster().await;
    let load = Load::begin(&[(balancer.write_port, WRITE), (balancer.read_port, READ)]);
    for member in [&standby, &primary] {
        restart(&mut world, member).await.unwrap();
        world.await_heir(&primary, &standby, SOON).await;
    }
    switchover(&mut world, &primary, false).await.unwrap();
    world.await_heir(&standby, &primary, SOON).await;
    // The promoted standby still has connections of the pooler for reads.
    world.member(&standby).stop();
    world.await_primary(&[&standby], SOON).await;
    load.verify(&mut world, &balancer, &primary).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_transaction_calls_a_stop_off_unless_it_is_forced() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, standby) = pooled_cluster().await;
    let (reader, pid) = open_transaction(balancer.read_port).await;
    let why = restart(&mut world, &standby).await.unwrap_err();
    assert!(why.contains(&format!("pid {pid}, user app, database postgres, application shop")), "{why}");
    reader.batch_execute("COMMIT").await.unwrap();
    world.await_heir(&primary, &standby, SOON).await;

    let load = Load::begin(&[(balancer.write_port, WRITE)]);
    let (long, pid) = open_transaction(balancer.write_port).await;
    let why = switchover(&mut world, &primary, false).await.unwrap_err();
    assert!(why.contains(&format!("pid {pid}, user app")) && !why.contains("SELECT"), "{why}");
    assert!(!world.member(&primary).log().contains(HOLDING), "other clients have waited for it\n{}", world.logs());
    long.batch_execute("COMMIT").await.unwrap();

    // Without a visible age it is noticed only once logins are held, like one that begins during the drain.
    let hidden = connect(balancer.write_port, "lookup", "postgres").await.unwrap();
    hidden.batch_execute("BEGIN; SET LOCAL track_activities = off").await.unwrap();
    switchover(&mut world, &primary, false).await.unwrap_err();
    assert!(world.member(&primary).log().contains(HOLDING), "{}", world.logs());
    balancer.await_draining(false).await;
    hidden.batch_execute("COMMIT").await.unwrap();

    let (long, _) = open_transaction(balancer.write_port).await;
    switchover(&mut world, &primary, true).await.unwrap();
    assert!(long.batch_execute("COMMIT").await.is_err());
    load.verify(&mut world, &balancer, &standby).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_dies_in_a_drain_leaves_nothing_behind() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, standby) = pooled_cluster().await;
    let load = Load::begin(&[(balancer.write_port, WRITE)]);
    // A transaction without a visible age keeps the drain in its last step.
    let open = connect(balancer.write_port, "lookup", "postgres").await.unwrap();
    open.batch_execute("BEGIN; SET LOCAL track_activities = off").await.unwrap();
    let client = world.member(&primary).client();
    let request = tokio::spawn(async move { client.restart(&RestartBody::default()).await.is_ok() });
    balancer.await_draining(true).await;
    world.member(&primary).kill_agent();
    world.member(&primary).start();
    assert!(!request.await.unwrap());
    balancer.await_draining(false).await;
    world.await_heir(&primary, &standby, SOON).await;
    open.batch_execute("COMMIT").await.unwrap();
    load.verify(&mut world, &balancer, &primary).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pooler_that_hangs_is_reported_and_skipped() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, standby) = pooled_cluster().await;
    balancer.freeze_read_pooler();
    await_finding(&mut world, &primary, "pooler_unreachable").await;
    let load = Load::begin(&[(balancer.write_port, WRITE)]);
    switchover(&mut world, &primary, false).await.unwrap();
    load.verify(&mut world, &balancer, &standby).await;
    let log = world.member(&primary).log();
    let skipped = log.lines().find(|line| line.contains("drain: skipping"));
    assert!(skipped.is_some_and(|line| line.contains(&format!(":{}", balancer.read_port))), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failover_holds_waiting_clients_and_keeps_idle_ones() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, standby) = pooled_cluster().await;
    let idle = application(balancer.write_port).await;
    let (in_flight, _) = open_transaction(balancer.write_port).await;
    world.member(&primary).power_off();
    assert!(in_flight.batch_execute("COMMIT").await.is_err());
    let load = Load::begin(&[(balancer.write_port, WRITE)]);
    world.await_primary(&[&primary], SOON).await;
    idle.batch_execute("SELECT 1").await.unwrap();
    await_answer(&mut world, &standby, "SELECT (count(*) > 5)::text FROM worms", "true").await;
    load.verify(&mut world, &balancer, &standby).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_starved_role_is_reported_and_gets_a_released_connection() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, _) = pooled_cluster().await;
    balancer.console().await.batch_execute("SET max_db_connections = 4").await.unwrap();
    // Not the database `postgres`, in which the agent's own login would starve first.
    let mut clients = Vec::new();
    for _ in 0..8 {
        clients.push(connect(balancer.write_port, "app", "template1").await.unwrap());
    }
    let (holders, mut queued) = (clients.split_off(4), JoinSet::new());
    for holder in &holders {
        holder.batch_execute("BEGIN").await.unwrap();
    }
    // These would take over all four connections, and keep them.
    for client in clients {
        queued.spawn(async move {
            client.batch_execute("BEGIN").await.unwrap();
            client
        });
    }
    let login = connect(balancer.write_port, "lookup", "template1");
    let starved = tokio::spawn(async move { login.await.unwrap().batch_execute("SELECT 1").await });
    let text = await_finding(&mut world, &primary, "pooler_starved").await;
    assert!(text.contains("role lookup gets no connection to database template1"), "{text}");

    for holder in &holders {
        holder.batch_execute("COMMIT").await.unwrap();
    }
    tokio::time::timeout(SOON, starved).await.expect("the role still starves").unwrap().unwrap();
    drop(queued);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_busy_role_gets_most_connections_and_leaves_some_to_the_others() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, _) = pooled_cluster().await;
    let mut busy = JoinSet::new();
    // More than `max_connections`, which is 40.
    for _ in 0..50 {
        let client = application(balancer.write_port).await;
        busy.spawn(async move {
            client.batch_execute("BEGIN").await.unwrap();
            client
        });
    }
    let has_grown = "SELECT (count(*) BETWEEN 18 AND 30)::text FROM pg_stat_activity WHERE usename = 'app'";
    await_answer(&mut world, &primary, has_grown, "true").await;
    let other = connect(balancer.write_port, "lookup", "template1").await.unwrap();
    other.batch_execute("SELECT 1").await.unwrap();
    await_answer(&mut world, &primary, has_grown, "true").await;
    drop(busy);
    balancer.await_row("SHOW CONFIG", &[("key", "default_pool_size"), ("value", "6")], true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_statement_survives_a_cancel_request_but_not_query_wait_timeout() {
    if !balancer::is_possible() {
        return;
    }
    let (mut world, balancer, primary, _) = pooled_cluster().await;
    let (holder, waiter) = (application(balancer.write_port).await, application(balancer.write_port).await);
    let (console, insert) = (balancer.console().await, "INSERT INTO worms DEFAULT VALUES");
    console.batch_execute("SET max_user_connections = 1").await.unwrap();
    holder.batch_execute("BEGIN").await.unwrap();
    let cancel = async {
        let waiting = [("user", "app"), ("cl_waiting", "1")];
        balancer.await_row("SHOW POOLS", &waiting, true).await;
        waiter.cancel_token().cancel_query(tokio_postgres::NoTls).await.unwrap();
        balancer.await_row("SHOW POOLS", &waiting, true).await;
        holder.batch_execute("COMMIT").await.unwrap();
    };
    let (inserted, ()) = tokio::join!(waiter.batch_execute(insert), Box::pin(cancel));
    inserted.unwrap();

    holder.batch_execute("BEGIN").await.unwrap();
    console.batch_execute("SET query_wait_timeout = 1").await.unwrap();
    let error = waiter.batch_execute(insert).await.unwrap_err();
    assert!(error.as_db_error().is_some_and(|it| it.message() == "query_wait_timeout"), "{error:?}");
    holder.batch_execute("COMMIT").await.unwrap();
    assert_eq!(count(&mut world, &primary).await, 1);
}
