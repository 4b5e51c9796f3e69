//! Logical slots that PostgreSQL synchronizes itself. These tests need PostgreSQL 17 or later.

use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pgha_core::wire::rest::SwitchoverBody;
use serde_json::json;

use super::topology::ask;
use super::{SOON, await_answer, make_worms};
use crate::world::{self, World};

const AWAITED: &str = "SHOW synchronized_standby_slots";

/// `one` leads, and `two` is its synchronous standby. Only the agent's own lines are in `pg_hba.conf` for the replication role.
pub(super) async fn two_logical_members() -> World {
    let mut world = World::new();
    for name in ["one", "two"] {
        world.add(name);
        world.member(name).edit(|text| {
            text.replace("shared_buffers", "wal_level = \"logical\"\nshared_buffers")
                .replace("host all all", "host all postgres")
        });
        world.member(name).start();
        world.await_primary(&[], SOON).await;
    }
    assert_eq!(world.await_sync(SOON).await, "two");
    world
}

async fn declare_cdc(world: &mut World) {
    let slots = json!({"cdc": {"type": "logical", "database": "postgres", "plugin": "test_decoding"}});
    world.configure("one", json!({"slots": slots})).await;
    await_answer(world, "one", AWAITED, "two").await;
}

pub(super) fn changes(slot: &str) -> String {
    format!(
        "SELECT count(*)::text FROM pg_logical_slot_get_changes('{slot}', NULL, NULL) WHERE data LIKE 'table public.worms%'"
    )
}

fn is_synced(slot: &str) -> String {
    format!("SELECT (synced AND NOT temporary)::text FROM pg_replication_slots WHERE slot_name = '{slot}'")
}

/// Consumes the slot until the standby has it at the same position. PostgreSQL synchronizes a new slot only once it is recent enough.
pub(super) async fn await_synchronized(world: &mut World, primary: &str, standby: &str, slot: &str) {
    let begun = Instant::now();
    while ask(world, standby, &is_synced(slot)).await != "true" {
        assert!(begun.elapsed() < SOON, "{standby} does not synchronize {slot}\n{}", world.logs());
        ask(world, primary, "SELECT pg_log_standby_snapshot()::text").await;
        ask(world, primary, &changes(slot)).await;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let confirmed = format!("SELECT confirmed_flush_lsn::text FROM pg_replication_slots WHERE slot_name = '{slot}'");
    let position = ask(world, primary, &confirmed).await;
    await_answer(world, standby, &confirmed, &position).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL 17: cargo xtask test --long versions"]
async fn failover_slots_survive_a_switchover_and_a_failover_without_a_standby_restart() {
    if !world::is_possible() {
        return;
    }
    let mut world = two_logical_members().await;
    let postmaster = world.member("two").postmaster();
    declare_cdc(&mut world).await;
    let undeclared = "SELECT pg_create_logical_replication_slot('own', 'test_decoding', failover => true)::text";
    ask(&mut world, "one", undeclared).await;
    for slot in ["cdc", "own"] {
        await_synchronized(&mut world, "one", "two", slot).await;
    }
    make_worms(&mut world, "one", 3).await;
    world.await_heir("one", "two", SOON).await;
    let (leader, candidate) = (Some("one".try_into().unwrap()), Some("two".try_into().unwrap()));
    let body = SwitchoverBody { leader, candidate, scheduled_at: None, force: false };
    // The standby publishes a synchronized slot in its next loop iteration; until then the switchover is refused.
    let started = Instant::now();
    while let Err(error) = world.member("one").authorized().switchover(&body).await {
        let is_unpublished = error.to_string().contains("no copy of logical slots");
        assert!(is_unpublished && started.elapsed() < SOON, "{error}\n{}", world.logs());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(world.await_primary(&["one"], SOON).await, "two");
    assert_eq!(world.member("two").postmaster(), postmaster, "{}", world.logs());

    // The former primary's own slots are synchronized from now on, although their consumers are idle.
    assert_eq!(world.await_sync(SOON).await, "one");
    await_answer(&mut world, "two", AWAITED, "one").await;
    make_worms(&mut world, "two", 2).await;
    for slot in ["cdc", "own"] {
        assert_eq!(ask(&mut world, "one", &is_synced(slot)).await, "true", "{}", world.logs());
        assert_eq!(ask(&mut world, "two", &changes(slot)).await, "5");
        await_synchronized(&mut world, "two", "one", slot).await;
    }
    make_worms(&mut world, "two", 1).await;

    // The slot sync worker is waiting for a frozen primary when the promotion begins.
    world.await_heir("two", "one", SOON).await;
    world.member("two").freeze_agent();
    world.member("two").freeze_postgres();
    assert_eq!(world.await_primary(&["two"], SOON).await, "one");
    world.member("two").power_off();
    for slot in ["cdc", "own"] {
        assert_eq!(ask(&mut world, "one", &changes(slot)).await, "1");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL 17: cargo xtask test --long versions"]
async fn a_consumer_waits_for_the_standby_until_that_has_failed() {
    if !world::is_possible() {
        return;
    }
    let mut world = two_logical_members().await;
    world.configure("one", json!({"synchronous_mode": false})).await;
    world.await_async("one", SOON).await;
    declare_cdc(&mut world).await;
    let receiver = ask(&mut world, "two", "SELECT pid::text FROM pg_stat_wal_receiver").await;
    let receiver = Pid::from_raw(receiver.parse().unwrap());
    kill(receiver, Signal::SIGSTOP).unwrap();
    make_worms(&mut world, "one", 2).await;
    let consumer = world.member("one").connect().await.unwrap();
    let reading =
        tokio::spawn(async move { consumer.query_one(&changes("cdc"), &[]).await.unwrap().get::<_, String>(0) });
    let waiting = "SELECT count(*)::text FROM pg_stat_activity WHERE wait_event = 'WaitForStandbyConfirmation'";
    await_answer(&mut world, "one", waiting, "1").await;
    await_answer(&mut world, "one", AWAITED, "").await;
    assert_eq!(tokio::time::timeout(SOON, reading).await.unwrap().unwrap(), "2");
    kill(receiver, Signal::SIGCONT).unwrap();
    await_answer(&mut world, "one", AWAITED, "two").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL 17: cargo xtask test --long versions"]
async fn a_permanent_slot_whose_consumer_is_idle_is_copied_and_then_synchronized() {
    if !world::is_possible() {
        return;
    }
    let mut world = two_logical_members().await;
    // The slot needs older catalog rows than the standby guarantees when it first sees it.
    world.member("two").stop();
    let slots = json!({"cdc": {"type": "logical", "database": "postgres", "plugin": "test_decoding"}});
    world.configure("one", json!({"slots": slots})).await;
    let created = "SELECT count(confirmed_flush_lsn)::text FROM pg_replication_slots WHERE failover";
    await_answer(&mut world, "one", created, "1").await;
    make_worms(&mut world, "one", 3).await;
    world.member("two").start();
    wait_while!(
        ask(&mut world, "two", &is_synced("cdc")).await != "true",
        SOON * 4,
        "the slot is not copied\n{}",
        world.logs()
    );
    assert!(world.member("two").log().contains("copied logical slots"), "{}", world.logs());
    assert_eq!(ask(&mut world, "one", &changes("cdc")).await, "3");
    await_synchronized(&mut world, "one", "two", "cdc").await;

    world.configure("one", json!({"slots": null})).await;
    await_answer(&mut world, "two", "SELECT count(*)::text FROM pg_replication_slots", "0").await;
    await_answer(&mut world, "two", "SHOW sync_replication_slots", "off").await;
    await_answer(&mut world, "one", AWAITED, "").await;
}
