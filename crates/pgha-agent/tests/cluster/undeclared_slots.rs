//! A logical slot that its consumer has created survives a change of the primary, or that consumer gets an error.

use std::time::Instant;

use serde_json::json;

use super::candidates::switchover;
use super::misconfiguration::await_finding;
use super::topology::ask;
use super::{SOON, await_answer, make_worms, place};
use crate::server::postgres_bin;
use crate::world::{self, World};

const KIND: &str = "SELECT coalesce(min(slot_type), 'none') FROM pg_replication_slots WHERE slot_name = 'own'";
const CONFIRMED: &str = "SELECT confirmed_flush_lsn::text FROM pg_replication_slots WHERE slot_name = 'own'";
const CREATE: &str = "SELECT slot_name::text FROM pg_create_logical_replication_slot('own', 'test_decoding')";
const DROP: &str = "SELECT pg_drop_replication_slot('own')::text";

async fn logical_members(names: &[&str]) -> World {
    let mut world = World::new();
    for name in names {
        world.add(name);
        world.member(name).edit(|text| text.replace("shared_buffers", "wal_level = \"logical\"\nshared_buffers"));
        world.member(name).start();
        world.await_primary(&[], SOON).await;
    }
    world.await_standbys(&names[1..], SOON).await;
    world.await_sync(SOON).await;
    make_worms(&mut world, "one", 1).await;
    world
}

/// Runs a consumer that creates its slot if that is missing. Returns the number of rows that it has received, or its error.
async fn consume(world: &mut World, name: &str) -> Result<usize, String> {
    let end = ask(world, name, "SELECT pg_logical_emit_message(true, 'end', '')::text").await;
    let member = world.member(name);
    let mut command = place::as_postgres(&postgres_bin().join("pg_recvlogical"));
    command.args("-U postgres -d postgres -S own --create-slot --if-not-exists --start --no-loop -f -".split(' '));
    command.args(["--endpos", &end, "--port", &member.postgres_port.to_string(), "--host"]).arg(member.dir.join("run"));
    let output = command.current_dir(member.dir.join("state")).output().unwrap();
    let rows = String::from_utf8_lossy(&output.stdout).matches("table public.worms").count();
    if output.status.success() { Ok(rows) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
}

/// PostgreSQL 15 takes a slot without WAL for an invalidated one.
async fn meets_placeholder(world: &mut World, name: &str) {
    let error = consume(world, name).await.unwrap_err();
    let errors = ["cannot use physical replication slot", "cannot read from logical replication slot"];
    assert!(errors.iter().any(|it| error.contains(it)), "{error}");
}

/// Waits until the standby has a copy at the consumer's position, so that no change is repeated.
async fn await_copy(world: &mut World, primary: &str, standby: &str) {
    let confirmed = ask(world, primary, CONFIRMED).await;
    await_answer(world, standby, CONFIRMED, &confirmed).await;
    world.await_standbys(&[standby], SOON).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumers_own_slot_survives_a_switchover_and_a_failover() {
    if !world::is_possible() {
        return;
    }
    let mut world = logical_members(&["one", "two", "three"]).await;
    let synchronous = world.await_sync(SOON).await;
    assert_eq!(consume(&mut world, "one").await, Ok(0));
    make_worms(&mut world, "one", 2).await;
    assert_eq!(consume(&mut world, "one").await, Ok(2));
    for standby in ["two", "three"] {
        await_copy(&mut world, "one", standby).await;
        await_answer(&mut world, standby, "SHOW hot_standby_feedback", "on").await;
    }
    let heir = world.await_sync(SOON).await;
    assert_ne!(heir, synchronous, "the standby that copies first takes over the commits\n{}", world.logs());

    make_worms(&mut world, "one", 3).await;
    world.await_heir("one", &heir, SOON).await;
    world.member("one").authorized().switchover(&switchover("one", Some(&heir))).await.unwrap();
    assert_eq!(world.await_primary(&["one"], SOON).await, heir);
    assert_eq!(consume(&mut world, &heir).await, Ok(3), "{}", world.logs());

    for standby in ["one", &synchronous] {
        await_copy(&mut world, &heir, standby).await;
    }
    let next = world.await_sync(SOON).await;
    world.await_heir(&heir, &next, SOON).await;
    make_worms(&mut world, &heir, 4).await;
    world.member(&heir).power_off();
    let last = world.await_primary(&[&heir], SOON).await;
    assert_eq!(consume(&mut world, &last).await, Ok(4), "{}", world.logs());

    let standby = if last == "one" { &synchronous } else { "one" };
    await_copy(&mut world, &last, standby).await;
    assert_eq!(ask(&mut world, &last, DROP).await, "");
    await_answer(&mut world, standby, KIND, "none").await;
    await_answer(&mut world, standby, "SHOW hot_standby_feedback", "off").await;
    let findings = world.member(standby).why().await.unwrap().findings;
    assert!(findings.iter().all(|finding| !finding.code.starts_with("logical_slot")), "{findings:?}");
}

/// A pause keeps `two` from copying the slot that `create` makes. Then it is promoted.
async fn fail_over_without_a_copy(create: &str) -> World {
    let mut world = logical_members(&["one", "two"]).await;
    world.configure("one", json!({"pause": true})).await;
    world.await_reason("two", "paused", SOON).await;
    // The slot sync worker cannot persist a slot that needs older catalog rows than the standby has.
    world.member("two").freeze_agent();
    ask(&mut world, "one", create).await;
    make_worms(&mut world, "one", 2).await;
    world.member("two").thaw_agent();
    assert!(await_finding(&mut world, "one", "logical_slots_undeclared").await.contains("(own)"));
    if create.contains("failover") {
        await_answer(&mut world, "two", "SELECT temporary::text FROM pg_replication_slots", "true").await;
    }
    world.await_heir("one", "two", SOON).await;
    let refusal = world.member("one").authorized().switchover(&switchover("one", Some("two"))).await.unwrap_err();
    assert!(refusal.to_string().contains("two has no copy of logical slots (own)"), "{refusal}");
    world.member("one").power_off();
    world.configure("two", json!({"pause": false})).await;

    // The first client that can write finds the placeholder.
    let (begun, when_promoted) = (Instant::now(), format!("{KIND} HAVING NOT pg_is_in_recovery()"));
    let kind = loop {
        if let Some(row) = world.member("two").row(&when_promoted).await {
            break row.get::<_, String>(0);
        }
        assert!(begun.elapsed() < SOON, "two is not promoted\n{}", world.logs());
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    };
    assert_eq!(kind, "physical", "{}", world.logs());
    assert_eq!(world.await_primary(&["one"], SOON).await, "two");
    meets_placeholder(&mut world, "two").await;
    world
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_creates_a_missing_slot_fails_until_an_operator_drops_the_placeholder() {
    if !world::is_possible() {
        return;
    }
    let mut world = fail_over_without_a_copy(CREATE).await;
    assert!(await_finding(&mut world, "two", "logical_slot_lost").await.contains("own"));

    // The next primary has a placeholder too.
    world.member("one").start();
    world.await_standbys(&["one"], SOON).await;
    await_answer(&mut world, "one", KIND, "none").await;
    world.await_heir("two", "one", SOON).await;
    world.member("two").authorized().switchover(&switchover("two", Some("one"))).await.unwrap();
    assert_eq!(world.await_primary(&["two"], SOON).await, "one");
    meets_placeholder(&mut world, "one").await;
    world.await_standbys(&["two"], SOON).await;
    await_answer(&mut world, "two", KIND, "none").await;

    assert_eq!(ask(&mut world, "one", DROP).await, "");
    assert_eq!(consume(&mut world, "one").await, Ok(0));
    make_worms(&mut world, "one", 1).await;
    assert_eq!(consume(&mut world, "one").await, Ok(1));
    await_copy(&mut world, "one", "two").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL 17: cargo xtask test --long versions"]
async fn a_placeholder_replaces_failover_slots_that_are_not_ready() {
    if !world::is_possible() {
        return;
    }
    fail_over_without_a_copy(
        "SELECT pg_create_logical_replication_slot('own', 'test_decoding', failover => true)::text",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slot_that_its_consumer_has_just_created_is_not_created_again() {
    if !world::is_possible() {
        return;
    }
    let mut world = logical_members(&["one", "two"]).await;
    // It cannot copy the slot meanwhile.
    world.member("two").freeze_agent();
    assert_eq!(consume(&mut world, "one").await, Ok(0));
    world.member("one").power_off();
    world.member("two").thaw_agent();
    assert_eq!(world.await_primary(&["one"], SOON).await, "two");
    meets_placeholder(&mut world, "two").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_slot_is_not_created_again_if_status_is_lost_too() {
    if !world::is_possible() {
        return;
    }
    let mut world = logical_members(&["one", "two"]).await;
    world.configure("one", json!({"pause": true})).await;
    world.await_reason("two", "paused", SOON).await;
    assert_eq!(ask(&mut world, "one", CREATE).await, "own");
    let known = world.member("two").dir.join("state/cluster.json");
    wait_while!(!std::fs::read_to_string(&known).unwrap().contains("\"own\""), SOON, "{}", world.logs());
    world.member("one").power_off();
    world.member("two").kill_agent();
    let zookeeper = zookeeper_client::Client::connect(&world.zookeeper_address()).await.unwrap();
    zookeeper.delete("/service/test/status", None).await.unwrap();
    world.member("two").start();
    world.await_reason("two", "paused", SOON).await;
    world.configure("two", json!({"pause": false})).await;
    assert_eq!(world.await_primary(&["one"], SOON).await, "two");
    meets_placeholder(&mut world, "two").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_declared_slot_outlasts_a_failover_while_it_waits_and_is_listed_before_it_exists() {
    if !world::is_possible() {
        return;
    }
    let mut world = logical_members(&["one", "two"]).await;
    let slots = json!({"own": {"type": "logical", "database": "later", "plugin": "test_decoding"}});
    world.configure("one", json!({"slots": slots})).await;
    await_finding(&mut world, "one", "permanent_slot_fails").await;
    world.member("one").power_off();
    assert_eq!(world.await_primary(&["one"], SOON).await, "two");
    assert_eq!(ask(&mut world, "two", KIND).await, "none");
    let client = world.member("two").connect().await.unwrap();
    client.batch_execute("CREATE DATABASE later").await.unwrap();
    await_answer(&mut world, "two", KIND, "logical").await;
    let zookeeper = zookeeper_client::Client::connect(&world.zookeeper_address()).await.unwrap();
    let (status, _) = zookeeper.get_data("/service/test/status").await.unwrap();
    let status: serde_json::Value = serde_json::from_slice(&status).unwrap();
    assert!(status["pgha_logical_slots"]["own"].is_number(), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unread_slot_that_sql_has_just_created_is_not_created_again() {
    if !world::is_possible() {
        return;
    }
    let mut world = logical_members(&["one", "two"]).await;
    // These slots are never listed, so their answers must not wait for that.
    let client = world.member("one").connect().await.unwrap();
    client.batch_execute("SELECT pg_create_logical_replication_slot('own', 'no_such_plugin')").await.unwrap_err();
    client.batch_execute(&format!("{CREATE}; {DROP}")).await.unwrap();
    let temporary = CREATE.replace("')", "', true)");
    client.batch_execute(&format!("{CREATE}; {DROP}; {temporary}")).await.unwrap();
    client.batch_execute("SELECT pg_create_physical_replication_slot('physical')").await.unwrap();

    world.member("two").freeze_agent();
    assert_eq!(ask(&mut world, "one", &CREATE.replace("'own'", "'unread'")).await, "unread");
    world.member("one").power_off();
    world.member("two").thaw_agent();
    assert_eq!(world.await_primary(&["one"], SOON).await, "two");
    assert_eq!(ask(&mut world, "two", &KIND.replace("'own'", "'unread'")).await, "physical", "{}", world.logs());
}
