//! Locks, operators and readers that block the agent's connection or a failover.

use std::time::{Duration, Instant};

use super::exhaustion::end_sessions_of_the_agent;
use super::misconfiguration::await_finding;
use super::topology::three_members;
use super::{SOON, count, make_worms, two_members};
use crate::world::{self, World};

/// Longer than a lease.
const LONG: Duration = Duration::from_secs(7);

/// For a while the same server serves, as its balancer sees it, and its clients write.
async fn serves_on(world: &mut World, primary: &str, postmaster: Option<i32>, session: &tokio_postgres::Client) {
    let begun = Instant::now();
    while begun.elapsed() < LONG {
        assert_eq!(world.member(primary).probe("/primary").await, Some(200), "{}", world.logs());
        assert_eq!(world.member(primary).postmaster(), postmaster, "Postgres was restarted\n{}", world.logs());
        session.execute("INSERT INTO worms DEFAULT VALUES", &[]).await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// As VACUUM FULL does behind a dump.
#[tokio::test(flavor = "multi_thread")]
async fn a_locked_catalog_stops_nobody_who_is_in() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    make_worms(&mut world, &primary, 1).await;
    let postmaster = world.member(&primary).postmaster();
    let client = world.member(&primary).connect().await.unwrap();
    client.execute("INSERT INTO worms DEFAULT VALUES", &[]).await.unwrap();
    let locker = world.member(&primary).connect().await.unwrap();
    locker.batch_execute("BEGIN; LOCK TABLE pg_authid, pg_database IN ACCESS EXCLUSIVE MODE").await.unwrap();
    serves_on(&mut world, &primary, postmaster, &client).await;
    assert_eq!(world.member(&primary).why().await.unwrap().code, "leading", "{}", world.logs());

    // An agent that has to log in cannot, like everybody else.
    world.member(&primary).kill_agent();
    world.member(&primary).start();
    world.await_reason(&primary, "postgres_refuses", SOON).await;
    serves_on(&mut world, &primary, postmaster, &client).await;
    let waiting = "SELECT count(*) FROM pg_lock_status() WHERE NOT granted";
    let waiting: i64 = client.query_one(waiting, &[]).await.unwrap().get(0);
    // Each monitor may have one, also of the killed agent.
    assert!((1..=7).contains(&waiting), "{waiting} logins wait\n{}", world.logs());

    locker.batch_execute("COMMIT").await.unwrap();
    world.await_reason(&primary, "leading", SOON).await;
    world.await_standbys(&[&standby], SOON).await;
    assert_eq!(world.member(&primary).postmaster(), postmaster);
}

#[tokio::test(flavor = "multi_thread")]
async fn who_shuts_the_agent_out_stops_nobody_else() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, _) = two_members().await;
    make_worms(&mut world, &primary, 1).await;
    let postmaster = world.member(&primary).postmaster();
    let client = world.member(&primary).connect().await.unwrap();
    let operator = world.member(&primary).connect_to("template1").await.unwrap();

    // It finds another database.
    operator.batch_execute("ALTER DATABASE postgres ALLOW_CONNECTIONS false").await.unwrap();
    end_sessions_of_the_agent(&operator, true).await;
    serves_on(&mut world, &primary, postmaster, &client).await;
    assert_eq!(world.member(&primary).why().await.unwrap().code, "leading", "{}", world.logs());

    operator.batch_execute("ALTER ROLE postgres NOLOGIN").await.unwrap();
    end_sessions_of_the_agent(&operator, true).await;
    world.await_reason(&primary, "postgres_refuses", SOON).await;
    let why = world.member(&primary).why().await.unwrap();
    assert!(why.reason.contains("not permitted to log in"), "{why:?}");
    serves_on(&mut world, &primary, postmaster, &client).await;
    world.member(&primary).kill_agent();
    world.member(&primary).start();
    world.await_reason(&primary, "postgres_refuses", SOON).await;
    serves_on(&mut world, &primary, postmaster, &client).await;

    operator.batch_execute("ALTER ROLE postgres LOGIN").await.unwrap();
    operator.batch_execute("ALTER DATABASE postgres ALLOW_CONNECTIONS true").await.unwrap();
    world.await_reason(&primary, "leading", SOON).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_role_or_a_database_is_given_is_told_by_its_name() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, _) = two_members().await;
    let client = world.member(&primary).connect().await.unwrap();
    client.batch_execute("ALTER ROLE postgres SET synchronous_commit = local").await.unwrap();
    end_sessions_of_the_agent(&client, true).await;
    let told = await_finding(&mut world, &primary, "weak_setting").await;
    assert!(told.starts_with("synchronous_commit = local for the role postgres: commits do not wait"), "{told}");
    client.batch_execute("CREATE DATABASE app").await.unwrap();
    client.batch_execute("ALTER DATABASE app SET synchronous_commit = false").await.unwrap();
    let mut weak: Vec<String>;
    wait_while!(
        {
            let findings = world.member(&primary).why().await.unwrap().findings;
            weak = findings.into_iter().filter(|it| it.code == "weak_setting").map(|it| it.text).collect();
            assert!(
                weak.iter().all(|text| text.contains(" for the role ") || text.contains(" in the database ")),
                "{weak:?}"
            );
            !weak.iter().any(|text| text.starts_with("synchronous_commit = off in the database app: "))
        },
        SOON,
        "{weak:?}\n{}",
        world.logs()
    );
    // Roles that receive WAL are told by their names, too.
    let status = world.member(&primary).status().await.unwrap();
    assert!(status.replication.iter().any(|it| it.usename == "replicator"), "{:?}", status.replication);
}

/// Reads on every standby what the primary removes, and loses the primary.
async fn a_query_holds_no_failover_up(synchronous_mode: serde_json::Value) {
    let mut world = three_members([""; 3]).await;
    let parameters = serde_json::json!({"max_standby_streaming_delay": -1});
    let settings = serde_json::json!({"synchronous_mode": synchronous_mode, "postgresql": {"parameters": parameters}});
    world.configure("one", settings).await;
    make_worms(&mut world, "one", 100).await;
    world.await_standbys(&["two", "three"], SOON).await;
    let mut readers = Vec::new();
    for name in ["two", "three"] {
        wait_while!(count(&mut world, name).await < 100, SOON, "{name} does not replay\n{}", world.logs());
        let reader = world.member(name).connect().await.unwrap();
        let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM worms";
        reader.batch_execute(begin).await.unwrap();
        readers.push((name, reader, world.member(name).connect().await.unwrap()));
    }
    let client = world.member("one").connect().await.unwrap();
    client.batch_execute("DELETE FROM worms").await.unwrap();
    client.batch_execute("VACUUM worms").await.unwrap();
    make_worms(&mut world, "one", 3).await;
    for (name, _, idle) in &readers {
        let conflict = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'RecoveryConflictSnapshot'";
        wait_while!(
            idle.query_one(conflict, &[]).await.unwrap().get::<_, i64>(0) == 0,
            SOON,
            "{name}: replay is not blocked\n{}",
            world.logs()
        );
    }
    world.member("one").power_off();
    let begun = Instant::now();
    let primary = world.await_primary(&["one"], Duration::from_secs(15)).await;
    eprintln!("{primary} leads after {:?}", begun.elapsed());
    assert_eq!(count(&mut world, &primary).await, 3, "acknowledged rows were lost\n{}", world.logs());
    let (_, reader, idle) = readers.iter().find(|(name, ..)| *name == primary).unwrap();
    assert!(reader.simple_query("SELECT 1").await.is_err(), "the query went on");
    assert!(idle.simple_query("SELECT 1").await.is_ok(), "a session that held nothing up was ended");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_on_a_standby_holds_no_failover_up() {
    if world::is_possible() {
        a_query_holds_no_failover_up(true.into()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_on_a_voter_holds_no_failover_up() {
    if world::is_possible() {
        a_query_holds_no_failover_up("quorum".into()).await;
    }
}
