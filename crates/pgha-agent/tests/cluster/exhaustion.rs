//! Exhausted connections and slots: a server that reports "too many" is alive.

use std::time::{Duration, Instant};

use super::misconfiguration::await_finding;
use super::{SOON, count, make_worms, two_members};
use crate::balancer;
use crate::world::{self, World};

/// Sessions of the superuser, until there is no place left.
pub(super) async fn take_all(world: &mut World, name: &str) -> Vec<tokio_postgres::Client> {
    let mut sessions = Vec::new();
    loop {
        match world.member(name).connect().await {
            Ok(session) => sessions.push(session),
            Err(error) => {
                assert_eq!(error.code(), Some(&tokio_postgres::error::SqlState::TOO_MANY_CONNECTIONS), "{error}");
                return sessions;
            }
        }
    }
}

/// Ends sessions of the agent, over one of the others: all, or the oldest.
pub(super) async fn end_sessions_of_the_agent(session: &tokio_postgres::Client, all: bool) {
    let limit = if all { "ALL" } else { "1" };
    let sql = format!(
        "SELECT pg_terminate_backend(pid, 5000) FROM (SELECT pid FROM pg_stat_activity \
          WHERE application_name LIKE 'pgha%' ORDER BY backend_start LIMIT {limit}) AS own"
    );
    session.batch_execute(&sql).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_without_a_place_for_its_agent_is_led_on() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    make_worms(&mut world, &primary, 1).await;
    let postmaster = world.member(&primary).postmaster();
    let mut sessions = take_all(&mut world, &primary).await;

    // A session of the agent is ended, as by somebody who ends all that are idle: it has another.
    end_sessions_of_the_agent(&sessions[0], false).await;
    sessions.extend(take_all(&mut world, &primary).await);
    let begun = Instant::now();
    while begun.elapsed() < Duration::from_secs(3) {
        assert_eq!(world.member(&primary).probe("/primary").await, Some(200), "{}", world.logs());
        let code = world.member(&primary).why().await.unwrap().code;
        assert!(!code.starts_with("postgres_"), "{code}\n{}", world.logs());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let told = await_finding(&mut world, &primary, "connections_taken").await;
    assert!(told.contains("new clients are refused"), "{told}");

    // All of them are, and others are quicker.
    world.member(&primary).freeze_agent();
    end_sessions_of_the_agent(&sessions[0], true).await;
    sessions.extend(take_all(&mut world, &primary).await);
    world.member(&primary).thaw_agent();
    let walsender = "SELECT count(*) FROM pg_stat_replication WHERE application_name = 'pgha'";
    wait_while!(
        sessions[0].query_one(walsender, &[]).await.unwrap().get::<_, i64>(0) == 0,
        SOON,
        "the agent has not taken the place of a walsender\n{}",
        world.logs()
    );
    // Many times a lease, through a restart of the agent, and through the loss of the standby that commits wait for.
    world.member(&primary).kill_agent();
    world.member(&primary).start();
    world.await_reason(&primary, "leading", SOON).await;
    world.member(&standby).power_off();
    let begun = Instant::now();
    while begun.elapsed() < Duration::from_secs(12) {
        assert_eq!(world.member(&primary).probe("/primary").await, Some(200), "{}", world.logs());
        assert_eq!(world.member(&primary).postmaster(), postmaster, "Postgres was restarted\n{}", world.logs());
        let insert = sessions[1].execute("INSERT INTO worms DEFAULT VALUES", &[]);
        let done = tokio::time::timeout(SOON, insert).await;
        assert!(matches!(done, Ok(Ok(1))), "commits wait for ever: {done:?}\n{}", world.logs());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    drop(sessions);
    world.member(&standby).start();
    world.await_reason(&primary, "leading", SOON).await;
    world.await_standbys(&[&standby], SOON).await;
    assert!(count(&mut world, &primary).await > 100);
    assert_eq!(world.member(&primary).postmaster(), postmaster, "Postgres was restarted\n{}", world.logs());
}

/// The cluster, its stopped former primary with diverged WAL, and the new primary.
async fn diverged_members() -> (World, String, String) {
    let (mut world, first, second) = two_members().await;
    make_worms(&mut world, &first, 1).await;
    let client = world.member(&first).connect().await.unwrap();
    client.batch_execute(&format!("CREATE ROLE app LOGIN PASSWORD '{}'", balancer::PASSWORD)).await.unwrap();
    world.await_heir(&first, &second, SOON).await;
    world.member(&first).power_off();
    world.await_primary(&[&first], SOON).await;
    make_worms(&mut world, &second, 1).await;
    (world, first, second)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_primary_is_rewound_although_clients_hold_every_connection() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = diverged_members().await;
    let (operator, port) = (world.member(&second).connect().await.unwrap(), world.member(&second).postgres_port);
    let clients = tokio::spawn(async move {
        let mut sessions = Vec::new();
        loop {
            match balancer::connect(port, "app", "postgres").await {
                Ok(session) => sessions.push(session),
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    });
    await_finding(&mut world, &second, "connections_taken").await;
    world.member(&first).start();
    world.await_standbys(&[&first], SOON).await;
    assert!(world.member(&first).log().contains("rewound source="), "{}", world.logs());
    assert!(world.member(&second).log().contains("granted SUPERUSER"), "{}", world.logs());
    let is_elevated = "SELECT FROM pg_roles WHERE rolname = 'pgha_rewind' AND (rolsuper OR shobj_description(oid, 'pg_authid') <> '')";
    wait_while!(
        operator.query_opt(is_elevated, &[]).await.unwrap().is_some(),
        SOON,
        "still a superuser\n{}",
        world.logs()
    );
    clients.abort();
    assert_eq!(count(&mut world, &first).await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_primary_is_cloned_if_superusers_hold_the_reserved_connections_too() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = diverged_members().await;
    let port = world.member(&second).postgres_port;
    let mut sessions = take_all(&mut world, &second).await;
    let clients = tokio::spawn(async move {
        loop {
            sessions.extend(world::connect(port, "postgres").await);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    world.member(&first).start();
    world.await_standbys(&[&first], 4 * SOON).await;
    assert!(world.member(&first).log().contains("has had no connection for pg_rewind"), "{}", world.logs());
    clients.abort();
    assert_eq!(count(&mut world, &first).await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_a_place_for_its_slot_is_named() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    // It is away for so long that its slot is dropped, and others take the place.
    world.configure(&primary, serde_json::json!({ "member_slots_ttl": 2 })).await;
    world.member(&standby).stop();
    let session = world.member(&primary).connect().await.unwrap();
    let slots = "SELECT count(*) FROM pg_replication_slots";
    wait_while!(
        session.query_one(slots, &[]).await.unwrap().get::<_, i64>(0) > 0,
        SOON,
        "the slot was not dropped\n{}",
        world.logs()
    );
    let mut taken = 0;
    let error = loop {
        let sql = format!("SELECT pg_create_physical_replication_slot('stranger_{taken}')");
        match session.batch_execute(&sql).await {
            Ok(()) => taken += 1,
            Err(error) => break error,
        }
    };
    assert_eq!(error.as_db_error().unwrap().message(), "all replication slots are in use");
    assert!(taken >= 10, "{taken}");
    let crowded = await_finding(&mut world, &primary, "slots_crowded").await;
    assert!(crowded.contains("stranger_0"), "{crowded}");

    world.member(&standby).start();
    let text = await_finding(&mut world, &primary, "slots_taken").await;
    assert!(text.contains(&standby) && text.contains("stranger_3"), "{text}");
    let why = world.member(&primary).why().await.unwrap();
    assert!(why.without_place.iter().any(|member| member.as_str() == standby), "{why:?}");
    tokio::time::sleep(Duration::from_secs(3)).await;
    let log = std::fs::read_to_string(world.member(&primary).dir.join("agent.log")).unwrap();
    assert!(!log.contains("all replication slots are in use"), "it is asked for again and again");
    assert_eq!(world.member(&primary).probe("/primary").await, Some(200));

    session.batch_execute("SELECT pg_drop_replication_slot('stranger_3')").await.unwrap();
    // A walreceiver shows `streaming` once it has connected, also in an attempt that then fails for lack of its slot.
    let active = "SELECT FROM pg_replication_slots WHERE slot_name = $1 AND active";
    wait_while!(
        session.query_opt(active, &[&standby]).await.unwrap().is_none(),
        SOON,
        "the standby does not stream from its slot\n{}",
        world.logs()
    );
    world.await_standbys(&[&standby], SOON).await;
}
