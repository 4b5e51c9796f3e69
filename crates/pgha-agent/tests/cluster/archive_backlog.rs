//! A change of primary while the archive accepts no WAL.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use super::archive::CURRENT_SEGMENT;
use super::candidates::switchover;
use super::failsafe::{await_promise, failsafe_cluster};
use super::misconfiguration::await_finding;
use super::{SOON, make_worms, settle, two_members};
use crate::place::write_for_postgres;
use crate::readiness::await_log;
use crate::repository;
use crate::timelines::archive_all;
use crate::topology::{ask, await_answer, three_members};
use crate::world::{self, World};

const KEEP_SIZE: &str = "SHOW wal_keep_size";
const KEEP_BYTES: &str = "SELECT pg_size_bytes(current_setting('wal_keep_size'))::text";

#[tokio::test(flavor = "multi_thread")]
async fn the_backlog_is_archived_after_a_switchover_and_a_failover() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    let mut segments = begin_outage(&mut world, &first, &second).await;
    segments.extend(fill_segments(&mut world, &first, 6).await);
    recycle(&mut world, &first, &second).await;

    world.member(&first).authorized().switchover(&switchover(&first, Some(&second))).await.unwrap();
    world.await_heir(&second, &first, SOON).await;
    segments.extend(fill_segments(&mut world, &second, 6).await);
    recycle(&mut world, &second, &first).await;
    world.member(&second).power_off();
    world.await_primary(&[&second], SOON).await;

    assert_archived(&mut world, &first, segments).await;
    assert!(!world.member(&first).log().contains("WAL is missing from the archive"), "{}", world.logs());
    await_answer(&mut world, &first, KEEP_SIZE, "64MB").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rewound_member_keeps_its_own_copy_of_the_backlog() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    let segments = begin_outage(&mut world, &first, &second).await;
    recycle(&mut world, &first, &second).await;
    world.member(&first).power_off();
    let wal = world.member(&first).dir.join("data/pg_wal");
    let modified = || segments.iter().map(|it| wal.join(it).metadata().unwrap().modified().unwrap()).collect();
    let before: Vec<_> = modified();
    world.await_primary(&[&first], SOON).await;
    await_log(&mut world, &second, "requeued WAL that the former primary may not have archived").await;

    world.member(&first).start();
    world.await_heir(&second, &first, SOON).await;
    assert!(world.member(&first).log().contains("rewound source="), "{}", world.logs());
    assert_eq!(modified(), before, "{}", world.logs());
    world.member(&second).power_off();
    world.await_primary(&[&second], SOON).await;
    assert_archived(&mut world, &first, segments).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_that_was_never_published_is_archived_after_a_failover() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = failsafe_cluster().await;
    make_worms(&mut world, &first, 1).await;
    archive_all(&mut world, &first).await;
    world.stop_zookeeper();
    await_promise(&mut world, &second).await;
    set_archive_mode(&world, 0o555);
    let mut segments = fill_segments(&mut world, &first, 4).await;
    settle().await;
    segments.extend(fill_segments(&mut world, &first, 5).await);
    replay_checkpoint(&mut world, &first, &second).await;
    world.member(&second).connect().await.unwrap().batch_execute("CHECKPOINT").await.unwrap();
    world.member(&first).power_off();
    world.continue_zookeeper();
    world.await_primary(&[&first], 2 * SOON).await;
    assert_archived(&mut world, &second, segments).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_primary_fetches_the_backlog_that_only_another_standby_has() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members(["", "", "[tags]\nnofailover = true\nnosync = true"]).await;
    let segments = begin_outage(&mut world, "one", "three").await;
    world.member("two").authorized().reinitialize().await.unwrap();
    let first = world.member("two").dir.join("data/pg_wal").join(&segments[0]);
    wait_while!(first.exists(), SOON, "two is not cloned\n{}", world.logs());
    world.await_standbys(&["two"], SOON).await;
    world.await_heir("one", "two", SOON).await;
    recycle(&mut world, "one", "two").await;
    world.member("one").power_off();
    world.await_primary(&["one"], SOON).await;
    await_log(&mut world, "two", "fetched unarchived WAL from other members").await;
    assert_archived(&mut world, "two", segments.clone()).await;
    let own = world.member("one").dir.join("data/pg_wal").join(&segments[0]);
    assert!(fs::read(world.archive().join(&segments[0])).unwrap() == fs::read(own).unwrap());
}

/// Ends the outage.
async fn assert_archived(world: &mut World, primary: &str, mut segments: Vec<String>) {
    set_archive_mode(world, 0o755);
    ask(world, primary, "SELECT pg_logical_emit_message(false, 'filler', '')::text").await;
    archive_all(world, primary).await;
    segments.retain(|segment| !world.archive().join(segment).exists());
    assert_eq!(segments, [""; 0], "{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_beyond_the_limit_is_reported_as_a_gap() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    world.configure(&first, json!({"postgresql": {"parameters": {"max_slot_wal_keep_size": "96MB"}}})).await;
    await_answer(&mut world, &second, "SHOW max_slot_wal_keep_size", "96MB").await;
    let segments = begin_outage(&mut world, &first, &second).await;
    assert_eq!(ask(&mut world, &second, KEEP_SIZE).await, "96MB");
    fill_segments(&mut world, &first, 8).await;
    recycle(&mut world, &first, &second).await;
    world.member(&first).power_off();
    let finding = await_finding(&mut world, &second, "archive_gap").await;
    assert!(finding.contains(&format!("from {} to", segments[0])), "{finding}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_restarts_without_zookeeper_retains_the_backlog() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    begin_outage(&mut world, &first, &second).await;
    let raised = ask(&mut world, &second, KEEP_BYTES).await;
    assert_ne!(ask(&mut world, &second, KEEP_SIZE).await, "64MB");
    world.stop_zookeeper();
    world.member(&second).power_off();
    world.member(&second).start();
    await_answer(&mut world, &second, "SELECT pg_is_in_recovery()::text", "true").await;
    settle().await;
    assert_eq!(ask(&mut world, &second, &format!("SELECT (({KEEP_BYTES})::bigint >= {raised})::text")).await, "true");
    world.continue_zookeeper();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gap_is_closed_if_pgbackrest_has_its_wal() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, name, _) = repository::cluster(&["one"]).await;
    let archived = fill_segments(&mut world, &name, 2).await;
    repository.segment(&archived[1]).await;
    world.member(&name).kill_agent();
    let missing = "0000000100000000000000F0";
    let gaps = json!([{"first": archived[0], "last": archived[1]}, {"first": archived[0], "last": missing}]);
    write_for_postgres(&world.member(&name).dir.join("state/archive-gap.json"), &gaps.to_string());
    world.member(&name).start();
    wait_while!(!world.member(&name).log().contains("a gap in the archive is closed"), 3 * SOON, "{}", world.logs());
    settle().await;
    let findings = world.member(&name).why().await.unwrap().findings;
    let gaps: Vec<_> = findings.iter().filter(|it| it.code == "archive_gap").collect();
    assert!(matches!(gaps[..], [gap] if gap.text.contains(missing)), "{gaps:?}");
}

/// Returns the first segments that are not archived, once the standby has had time to learn of them.
async fn begin_outage(world: &mut World, primary: &str, standby: &str) -> Vec<String> {
    make_worms(world, primary, 1).await;
    archive_all(world, primary).await;
    set_archive_mode(world, 0o555);
    let segments = fill_segments(world, primary, 3).await;
    for _ in 0..10 {
        if ask(world, standby, KEEP_SIZE).await == "64MB" {
            settle().await;
        }
    }
    segments
}

fn set_archive_mode(world: &World, mode: u32) {
    fs::set_permissions(world.archive(), Permissions::from_mode(mode)).unwrap();
}

pub(super) async fn fill_segments(world: &mut World, primary: &str, count: usize) -> Vec<String> {
    let mut segments = Vec::new();
    for _ in 0..count {
        ask(world, primary, "SELECT pg_logical_emit_message(true, 'filler', '')::text").await;
        segments.push(ask(world, primary, CURRENT_SEGMENT).await);
        ask(world, primary, "SELECT pg_switch_wal()::text").await;
    }
    segments
}

/// Lets the standby replay a checkpoint.
pub(super) async fn replay_checkpoint(world: &mut World, primary: &str, standby: &str) {
    world.member(primary).connect().await.unwrap().batch_execute("CHECKPOINT").await.unwrap();
    let end = ask(world, primary, "SELECT pg_current_wal_lsn()::text").await;
    await_answer(world, standby, &format!("SELECT (pg_last_wal_replay_lsn() >= '{end}')::text"), "true").await;
}

/// A restartpoint, which recycles the WAL that nothing retains.
async fn recycle(world: &mut World, primary: &str, standby: &str) {
    replay_checkpoint(world, primary, standby).await;
    world.member(standby).connect().await.unwrap().batch_execute("CHECKPOINT").await.unwrap();
    world.await_heir(primary, standby, SOON).await;
}
