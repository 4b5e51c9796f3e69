//! A restored copy becomes the primary of a running cluster, and the other members follow it.

use std::time::{Duration, Instant};

use pgha_core::restore::{CopyId, Request, Target};
use pgha_core::wire::{RestoreBody, RestorePhase};

use super::{SOON, count, make_worms};
use crate::repository;
use crate::topology::await_answer;
use crate::world::{self, World};

const WORMS: &str = "SELECT count(*)::text FROM worms";

/// The promotion of a copy, or a rewind, can take this long on a busy host.
const SLOWLY: Duration = Duration::from_secs(180);

/// A request for the rows that are there now, after which `more` are added.
async fn target_before(world: &mut World, primary: &str, more: usize) -> Request {
    let now = repository::now(&world.member(primary).connect().await.unwrap()).await;
    make_worms(world, primary, more).await;
    Request::to(Target::Time(now))
}

async fn archive_all(world: &mut World, primary: &str) {
    world.member(primary).connect().await.unwrap().batch_execute("SELECT pg_switch_wal()").await.unwrap();
    let unarchived = "SELECT count(*)::text FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'";
    await_answer(world, primary, unarchived, "0").await;
}

async fn take_over(world: &mut World, name: &str, copy: CopyId) {
    let client = world.member(name).authorized();
    let mut record = client.restore(&RestoreBody { member: name.try_into().unwrap(), copy }).await.unwrap();
    let begun = Instant::now();
    while !record.phase.is_over() && begun.elapsed() < SLOWLY {
        tokio::time::sleep(Duration::from_millis(50)).await;
        record = client.restore_status().await.ok().flatten().unwrap_or(record);
    }
    assert_eq!(record.phase, RestorePhase::Done, "{record:?}\n{}", world.logs());
    assert_eq!(world.await_primary(&[], SOON).await, name);
}

/// Waits until all members are on the primary's timeline, and checks their rows.
async fn await_rows(world: &mut World, primary: &str, standbys: [&str; 2], rows: i64) {
    assert_eq!(count(world, primary).await, rows);
    let timeline = world.member(primary).status().await.unwrap().timeline;
    let begun = Instant::now();
    for name in standbys {
        wait_while!(
            world.member(name).status().await.is_none_or(|status| status.timeline != timeline),
            SLOWLY.saturating_sub(begun.elapsed()),
            "{name} does not follow {primary}\n{}",
            world.logs()
        );
        world.await_standbys(&[name], SOON).await;
        await_answer(world, name, WORMS, &rows.to_string()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_members_follow_a_restore_and_a_second_one_to_a_later_time() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, old, standbys) = repository::cluster(&["one", "two", "three"]).await;
    let (old, new, behind) = (old.as_str(), standbys[0].as_str(), standbys[1].as_str());
    repository.backup(world.member(old));
    make_worms(&mut world, old, 5).await;
    await_answer(&mut world, behind, WORMS, "5").await;
    world.member(behind).stop();
    world.await_heir(old, new, SOON).await;
    make_worms(&mut world, old, 5).await;
    let ten = target_before(&mut world, old, 10).await;
    archive_all(&mut world, old).await;

    // The fork point is on the timeline before this failover, and the old primary is away with WAL after it.
    world.member(old).power_off();
    world.await_primary(&[old], SOON).await;
    let copy = repository::ready_copy(world.member(new), &ten).await;
    // Only the shutdown for the restore archives these rows.
    make_worms(&mut world, new, 10).await;
    let thirty = target_before(&mut world, new, 10).await;
    take_over(&mut world, new, copy.id).await;
    for name in [old, behind] {
        world.member(name).start();
    }
    await_rows(&mut world, new, [old, behind], 10).await;
    assert!(!world.member(behind).log().contains("rejoin_rewind"), "{}", world.logs());
    make_worms(&mut world, new, 100).await;

    let copy = repository::ready_copy(world.member(behind), &thirty).await;
    take_over(&mut world, behind, copy.id).await;
    await_rows(&mut world, behind, [old, new], 30).await;
    assert!(!world.member(old).log().contains("rejoin_clone"), "{}", world.logs());
    for name in [old, new, behind] {
        let findings = world.member(name).why().await.unwrap().findings;
        assert!(findings.iter().all(|finding| finding.code != "stray_timeline"), "{findings:?}");
        assert_eq!(world.member(name).client().discarded().await.unwrap().0, []);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_member_is_restored_in_place() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, only, _) = repository::cluster(&["one"]).await;
    repository.backup(world.member(&only));
    make_worms(&mut world, &only, 10).await;
    let ten = Request { in_place: true, ..target_before(&mut world, &only, 10).await };
    world.member(&only).stop();
    let copy = repository::ready_copy(world.member(&only), &ten).await;
    world.member(&only).start();
    world.await_reason(&only, "data_unusable", SOON).await;
    take_over(&mut world, &only, copy.id).await;
    make_worms(&mut world, &only, 1).await;
    assert_eq!(count(&mut world, &only).await, 11);
}
