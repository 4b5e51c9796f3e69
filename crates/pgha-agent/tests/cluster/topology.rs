//! Three members: quorum commit, cascading replication and duplicate member names.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::misconfiguration::await_finding;
use super::{SOON, count, make_worms, nothing_lost, two_members, under_load};
use crate::world::{self, World};

/// `one` leads; the others are its standbys. `more` is added to the configuration of each.
pub(super) async fn three_members(more: [&str; 3]) -> World {
    let mut world = World::new();
    for (name, more) in ["one", "two", "three"].into_iter().zip(more) {
        world.add_as(name, name, more);
        world.member(name).start();
        if name == "one" {
            world.await_primary(&[], SOON).await;
        }
    }
    world.await_standbys(&["two", "three"], SOON).await;
    world
}

/// An error is an answer too: a member that is coming up has no other.
pub(super) async fn ask(world: &mut World, name: &str, sql: &str) -> String {
    let answer = async {
        let client = world.member(name).connect().await?;
        client.query_one(sql, &[]).await?.try_get(0)
    };
    answer.await.unwrap_or_else(|error: tokio_postgres::Error| error.to_string())
}

pub(super) async fn await_answer(world: &mut World, name: &str, sql: &str, expected: &str) {
    let mut answer;
    wait_while!(
        {
            answer = ask(world, name, sql).await;
            answer != expected
        },
        SOON,
        "{name}: {sql}: {answer}\n{}",
        world.logs()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quorum_of_standbys_keeps_every_row() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members([""; 3]).await;
    world.configure("one", serde_json::json!({"synchronous_mode": "quorum"})).await;
    let names = "SELECT regexp_replace(current_setting('synchronous_standby_names'), '~[a-z0-9]{12}', '', 'g')";
    await_answer(&mut world, "one", names, "ANY 1 (\"three\",\"two\")").await;
    let begun = Instant::now();
    for name in ["two", "three"] {
        wait_while!(
            world.member(name).probe("/quorum").await != Some(200),
            SOON.saturating_sub(begun.elapsed()),
            "{name} has no vote\n{}",
            world.logs()
        );
    }
    let writer = under_load(&mut world, "one", |world| world.member("one").power_off()).await;
    let primary = world.await_primary(&["one"], SOON).await;
    world.member("one").start();
    world.await_standbys(&["one"], SOON).await;
    await_answer(
        &mut world,
        &primary,
        "SELECT count(*)::text FROM pg_stat_replication WHERE sync_state = 'quorum'",
        "2",
    )
    .await;
    nothing_lost(&mut world, writer, "quorum commit, power off").await;
    // Two of three are gone: the third knows that it may lack something, and waits.
    let last = if primary == "two" { "three" } else { "two" };
    for name in [primary.as_str(), "one"] {
        world.member(name).power_off();
    }
    world.await_reason(last, "no_quorum", SOON).await;
    world.member("one").start();
    let primary = world.await_primary(&[], SOON).await;
    make_worms(&mut world, &primary, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_streams_from_another_while_that_one_runs() {
    if !world::is_possible() {
        return;
    }
    let relayed = "[tags]\nreplicatefrom = \"two\"";
    let mut world = three_members(["", "[tags]\nclonefrom = true", relayed]).await;
    let senders = "SELECT coalesce(string_agg(member, ',' ORDER BY member), '') \
                   FROM (SELECT split_part(application_name, '~', 1) AS member FROM pg_stat_replication) AS senders";
    await_answer(&mut world, "one", senders, "two").await;
    await_answer(&mut world, "two", senders, "three").await;
    let slots = "SELECT coalesce(string_agg(slot_name::text, ',' ORDER BY slot_name), '') FROM pg_replication_slots";
    await_answer(&mut world, "one", slots, "two").await;
    await_answer(&mut world, "two", slots, "three").await;
    make_worms(&mut world, "one", 3).await;
    // Its source is gone: the leader stands in.
    world.member("two").power_off();
    await_answer(&mut world, "one", senders, "three").await;
    make_worms(&mut world, "one", 3).await;
    world.member("two").start();
    await_answer(&mut world, "two", senders, "three").await;
    await_answer(&mut world, "one", slots, "two").await;
    await_answer(&mut world, "three", "SELECT count(*)::text FROM worms", "6").await;
    // It follows its source through a failover.
    assert_eq!(world.await_sync(SOON).await, "two");
    world.member("one").power_off();
    assert_eq!(world.await_primary(&["one"], SOON).await, "two");
    await_answer(&mut world, "two", senders, "three").await;
    make_worms(&mut world, "two", 1).await;
    assert_eq!(count(&mut world, "two").await, 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_is_taken_is_left_to_its_owner() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    for (name, place) in [("one", "one"), ("two", "two"), ("two", "impostor")] {
        world.add_as(name, place, "");
    }
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    world.member("two").start();
    world.await_standbys(&["two"], SOON).await;
    world.member("impostor").start();
    world.await_reason("impostor", "duplicate_name", SOON).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(!world.member("impostor").dir.join("data").exists(), "the impostor has made data\n{}", world.logs());
    world.await_standbys(&["two"], SOON).await;
    // The owner is gone: who is left with the name is the member.
    world.member("two").power_off();
    world.await_standbys(&["impostor"], SOON).await;
}

/// The disk of the primary's host is cloned, and the clone started: everything in its configuration is the primary's, its address
/// too.
#[tokio::test(flavor = "multi_thread")]
async fn a_clone_of_the_primary_leaves_it_alone() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, _) = two_members().await;
    let epoch = world.member(&primary).why().await.unwrap().epoch;
    world.add_as(&primary, "clone", "");
    let (disk, address) = (world.member(&primary).dir.clone(), world.member(&primary).rest_port);
    let clone = world.member("clone");
    for part in ["state", "data"] {
        // Files that Postgres removes meanwhile are missed.
        let copied = Command::new("cp").arg("-a").arg(disk.join(part)).arg(&clone.dir).stderr(Stdio::null()).status();
        assert!(copied.is_ok() && clone.dir.join(part).exists());
    }
    let own = format!("advertise = \"127.0.0.1:{}\"", clone.rest_port);
    clone.edit(|text| text.replace(&own, &format!("advertise = \"127.0.0.1:{address}\"")));
    clone.start();
    world.await_reason("clone", "duplicate_name", SOON).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(world.await_primary(&[], SOON).await, primary);
    assert_eq!(world.member(&primary).why().await.unwrap().epoch, epoch, "{}", world.logs());
    // Before its first answer from ZooKeeper, an agent may start PostgreSQL read-only and without an upstream.
    let clone = world.member("clone");
    let is_read_only = clone.log().contains("silent_starting") && clone.dir.join("data/standby.signal").exists();
    assert!(is_read_only || clone.postmaster_of_processes().is_empty(), "{}", world.logs());
    assert_eq!(ask(&mut world, &primary, "SELECT count(*)::text FROM pg_stat_replication").await, "1");
}

const CHANGES: &str =
    "SELECT count(*)::text FROM pg_logical_slot_get_changes('cdc', NULL, NULL) WHERE data LIKE 'table%'";

/// A consumer of changes goes on after a failover where it was; a receiver of WAL finds its slot.
#[tokio::test(flavor = "multi_thread")]
async fn permanent_slots_survive_a_failover() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    for name in ["one", "two"] {
        world.add(name);
        world.member(name).start();
        if name == "one" {
            world.await_primary(&[], SOON).await;
        }
    }
    world.await_standbys(&["two"], SOON).await;
    let slots = serde_json::json!({
        "backup": {"type": "physical"},
        "cdc": {"type": "logical", "database": "postgres", "plugin": "test_decoding"},
    });
    let patch = serde_json::json!({"postgresql": {"parameters": {"wal_level": "logical"}}});
    world.configure("one", patch).await;
    // wal_level needs a restart.
    wait_while!(
        world.member("one").status().await.is_none_or(|status| !status.pending_restart),
        SOON,
        "no restart is pending\n{}",
        world.logs()
    );
    let body = pgha_core::wire::rest::RestartBody::default();
    world.member("one").authorized().restart(&body).await.unwrap();
    assert_eq!(world.await_primary(&[], SOON).await, "one");
    let synchronizes = crate::server::postgres_version().has_failover_slots();
    if synchronizes {
        // Otherwise the restart for the copy would apply wal_level.
        await_answer(
            &mut world,
            "two",
            "SELECT pending_restart::text FROM pg_settings WHERE name = 'wal_level'",
            "true",
        )
        .await;
        world.member("two").authorized().restart(&body).await.unwrap();
        world.await_standbys(&["two"], SOON).await;
    }
    // While a transaction is open the slot is only being made, and nobody copies it.
    world.await_sync(SOON).await;
    let mut client = world.member("one").connect().await.unwrap();
    let open = client.transaction().await.unwrap();
    open.query_one("SELECT txid_current()", &[]).await.unwrap();
    world.configure("one", serde_json::json!({"slots": slots})).await;
    let postmaster = world.member("two").postmaster();
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(world.member("two").postmaster(), postmaster, "restarted for nothing\n{}", world.logs());
    open.commit().await.unwrap();
    let names = "SELECT coalesce(string_agg(slot_name::text, ',' ORDER BY slot_name), '') FROM pg_replication_slots";
    await_answer(&mut world, "one", names, "backup,cdc,two").await;
    await_answer(&mut world, "two", names, "backup,cdc").await;
    if synchronizes {
        super::failover_slots::await_synchronized(&mut world, "one", "two", "cdc").await;
    }
    make_worms(&mut world, "one", 3).await;
    assert_eq!(ask(&mut world, "one", CHANGES).await, "3");
    // What was consumed is known to the standby soon.
    let confirmed = "SELECT confirmed_flush_lsn::text FROM pg_replication_slots WHERE slot_name = 'cdc'";
    let consumed = ask(&mut world, "one", confirmed).await;
    await_answer(&mut world, "two", confirmed, &consumed).await;
    make_worms(&mut world, "one", 4).await;
    world.await_sync(SOON).await;
    world.member("one").power_off();
    assert_eq!(world.await_primary(&["one"], SOON).await, "two");
    make_worms(&mut world, "two", 2).await;
    assert_eq!(ask(&mut world, "two", CHANGES).await, "6", "{}", world.logs());
    // The old primary's own slots are of use again, or copied anew; and go when they are not asked for any more.
    world.member("one").start();
    world.await_standbys(&["one"], SOON).await;
    await_answer(&mut world, "one", names, "backup,cdc").await;
    world.configure("two", serde_json::json!({"slots": null})).await;
    await_answer(&mut world, "two", names, "one").await;
    await_answer(&mut world, "one", names, "").await;
}

/// A physical permanent slot with a member's name outlives `member_slots_ttl` and a failover.
#[tokio::test(flavor = "multi_thread")]
async fn a_permanent_member_slot_does_not_expire() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members([""; 3]).await;
    let physical = serde_json::json!({"type": "physical"});
    let slots = serde_json::json!({"one": physical, "two": physical, "three": physical});
    world.configure("one", serde_json::json!({"member_slots_ttl": 1, "slots": slots})).await;
    let names = "SELECT coalesce(string_agg(slot_name::text, ',' ORDER BY slot_name), '') FROM pg_replication_slots";
    for (member, others) in [("one", "three,two"), ("two", "one,three"), ("three", "one,two")] {
        await_answer(&mut world, member, names, others).await;
        let findings = world.member(member).why().await.unwrap().findings;
        assert!(findings.iter().all(|finding| finding.code != "cluster_setting_unusable"), "{findings:?}");
    }
    // A standby advances its slots for the primary and for the other standby.
    make_worms(&mut world, "one", 3).await;
    let flushed = ask(&mut world, "one", "SELECT pg_current_wal_flush_lsn()::text").await;
    let advanced = format!("SELECT count(*)::text FROM pg_replication_slots WHERE restart_lsn >= '{flushed}'");
    await_answer(&mut world, "two", &advanced, "2").await;

    world.member("three").stop();
    make_worms(&mut world, "one", 3).await;
    let position = "SELECT restart_lsn::text FROM pg_replication_slots WHERE slot_name = 'three'";
    // More than twice the TTL, after which an expired slot would not be listed in `status` either.
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert_eq!(ask(&mut world, "one", names).await, "three,two");
    let kept = ask(&mut world, "two", position).await;
    assert!(kept.parse::<pgha_core::types::lsn::Lsn>().is_ok(), "{kept}");
    assert_eq!(world.await_sync(SOON).await, "two");
    world.member("one").power_off();
    assert_eq!(world.await_primary(&["one"], SOON).await, "two");
    make_worms(&mut world, "two", 2).await;
    assert_eq!(ask(&mut world, "two", position).await, kept, "{}", world.logs());
    world.member("three").start();
    let active = "SELECT active::text FROM pg_replication_slots WHERE slot_name = 'three'";
    await_answer(&mut world, "two", active, "true").await;
    await_answer(&mut world, "three", "SELECT count(*)::text FROM worms", "8").await;

    // Without its entry the slot of the former primary expires.
    await_answer(&mut world, "three", names, "one,two").await;
    world.configure("two", serde_json::json!({"slots": {"one": null}})).await;
    await_answer(&mut world, "two", names, "three").await;
    await_answer(&mut world, "three", names, "two").await;

    // A logical slot with a member's name is accepted, reported and ignored.
    let patch = serde_json::json!({
        "postgresql": {"parameters": {"wal_level": "logical"}},
        "slots": {"three": {"type": "logical", "database": "postgres", "plugin": "pgoutput"}},
    });
    let patched = world.member("two").authorized().patch_config(patch.as_object().unwrap()).await.unwrap();
    assert!(patched.remarks.iter().any(|remark| remark.starts_with("slots.three: ")), "{:?}", patched.remarks);
    let reported = await_finding(&mut world, "two", "cluster_setting_unusable").await;
    assert!(reported.contains("slots.three"), "{reported}");
    assert_eq!(ask(&mut world, "two", active).await, "true");
}

/// Commits wait until a standby has replayed them, and somebody has paused the replay of the one that they wait for.
#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_does_not_replay_gives_way_to_one_that_does() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members([""; 3]).await;
    let patch = serde_json::json!({"postgresql": {"parameters": {"synchronous_commit": "remote_apply"}}});
    world.configure("one", patch).await;
    await_answer(&mut world, "one", "SHOW synchronous_commit", "remote_apply").await;
    make_worms(&mut world, "one", 1).await;
    let paused = world.await_sync(SOON).await;
    let client = world.member(&paused).connect().await.unwrap();
    client.batch_execute("SELECT pg_wal_replay_pause()").await.unwrap();
    await_answer(&mut world, &paused, "SELECT pg_get_wal_replay_pause_state()", "paused").await;
    let written = tokio::time::timeout(SOON, make_worms(&mut world, "one", 1)).await;
    assert!(written.is_ok(), "commits wait for {paused}\n{}", world.logs());
    let other = if paused == "two" { "three" } else { "two" };
    wait_while!(
        world.member(other).probe("/sync").await != Some(200)
            || world.member(&paused).probe("/sync").await == Some(200),
        SOON,
        "{other} is not synchronous\n{}",
        world.logs()
    );
}
