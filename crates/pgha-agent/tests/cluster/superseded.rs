//! Old hosts that return after a takeover of their repository or a recovery, and a repository that is skipped.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::archive::CURRENT_SEGMENT;
use super::archive_backlog::fill_segments;
use super::{SOON, make_worms, settle, two_members};
use crate::place::{give_to_postgres, write_for_postgres};
use crate::readiness::await_log;
use crate::repository::{self, Repository};
use crate::timelines::archive_all;
use crate::topology::ask;
use crate::world::{self, World};

const OWN: &str = r#"{"id":"own","host":"one","since":"2026-01-31T12:00:00Z"}"#;
const SUCCESSOR: &str = r#"{"id":"successor","host":"new1","since":"2026-01-31T12:00:00Z"}"#;
const RECOVERY: &str = "2026-01-31T12:00:00Z lost 192.0.2.1";

/// One member that owns a second repository. pgBackRest reaches a directory by the same commands as a bucket.
async fn owner_of_a_bucket() -> (World, Repository, Repository, PathBuf) {
    let (mut world, first, name, _) = repository::cluster(&["one"]).await;
    let dir = world.member(&name).dir.clone();
    let bucket = Repository { path: dir.join("bucket") };
    for directory in [&bucket.path, &dir.join("pgha-repository")] {
        fs::create_dir(directory).unwrap();
        give_to_postgres(directory);
    }
    let (config, owner) = (dir.join("pgbackrest.conf"), bucket.path.join("pgha-owner.test"));
    write_for_postgres(&owner, OWN);
    write_for_postgres(&dir.join("pgha-repository/owner"), "own\n");
    let second = format!("repo2-path={}\nrepo2-retention-full=9\n[test]", bucket.path.display());
    write_for_postgres(&config, &fs::read_to_string(&config).unwrap().replace("[test]", &second));
    repository::pgbackrest(world.member(&name), &["stanza-create"]);
    archive_all(&mut world, &name).await;
    (world, first, bucket, owner)
}

/// As a boot does, or half a minute.
fn expire_confirmation(world: &mut World) {
    pgha_host::files::remove(&world.member("one").dir.join("run/repository-confirmed")).unwrap();
}

fn has(repository: &Path, segment: &str) -> bool {
    let entries = |path: PathBuf| fs::read_dir(path).into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut files = entries(repository.join("archive/test")).flat_map(|id| entries(id.join(&segment[..16])));
    files.any(|file| file.to_string_lossy().contains(segment))
}

async fn await_stopped(world: &mut World, name: &str) {
    wait_while!(!world.member(name).log().contains("pgha-agent stopped"), 2 * SOON, "{}", world.logs());
    world.member(name).kill_agent();
    assert_eq!(world.member(name).postmaster(), None);
}

async fn assert_held(world: &mut World, name: &str, why: &str) {
    fs::remove_file(world.member(name).dir.join("agent.log")).unwrap();
    world.member(name).start();
    await_log(world, name, why).await;
    settle().await;
    assert!(!world.member(name).log().contains("pgha-agent started"), "{}", world.logs());
    assert!(world.member(name).connect().await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_former_owner_archives_nothing_and_stops() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, bucket, owner) = owner_of_a_bucket().await;
    fs::set_permissions(&owner, Permissions::from_mode(0o000)).unwrap();
    expire_confirmation(&mut world);
    let segment = fill_segments(&mut world, "one", 1).await.remove(0);
    first.segment(&segment).await;
    settle().await;
    assert!(!has(&bucket.path, &segment), "it was archived without an answer");

    fs::write(&owner, SUCCESSOR).unwrap();
    fs::set_permissions(&owner, Permissions::from_mode(0o600)).unwrap();
    await_stopped(&mut world, "one").await;
    assert!(!has(&bucket.path, &segment), "{}", world.logs());

    // It remembers that while the repository does not answer.
    fs::set_permissions(&owner, Permissions::from_mode(0o000)).unwrap();
    assert_held(&mut world, "one", "another cluster has taken over").await;
    fs::write(&owner, OWN).unwrap();
    fs::set_permissions(&owner, Permissions::from_mode(0o600)).unwrap();
    world.await_primary(&[], 2 * SOON).await;
    bucket.segment(&segment).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repository_that_rejects_wal_holds_up_no_other_and_gets_it_later() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, bucket, _) = owner_of_a_bucket().await;
    let archived = bucket.segment(&fill_segments(&mut world, "one", 1).await[0]).await;
    let set_mode = |mode| fs::set_permissions(archived.parent().unwrap(), Permissions::from_mode(mode)).unwrap();
    set_mode(0o500);
    let segments = fill_segments(&mut world, "one", 2).await;
    // The archiver reaches the second one only after the first has succeeded.
    first.segment(&segments[1]).await;
    let rejection = world.member("one").dir.join("run/repository-rejecting");
    assert_eq!(fs::read_to_string(&rejection).unwrap(), "2");
    assert!(!has(&bucket.path, &segments[0]));

    set_mode(0o750);
    fs::File::open(&rejection).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    wait_while!(rejection.exists(), 2 * SOON, "{}", world.logs());
    assert!(segments.iter().all(|segment| has(&bucket.path, segment)), "{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_host_learns_of_a_recovery_from_the_bucket_before_it_starts() {
    if !world::is_possible() {
        return;
    }
    let (mut world, _, bucket, owner) = owner_of_a_bucket().await;
    let record = world.member("one").dir.join("lost-hosts");
    write_for_postgres(&record, RECOVERY);
    expire_confirmation(&mut world);
    bucket.segment(&fill_segments(&mut world, "one", 1).await[0]).await;
    assert!(fs::read_to_string(owner).unwrap().contains(RECOVERY));

    // A lost host differs from a survivor only in that record.
    world.member("one").power_off();
    expire_confirmation(&mut world);
    fs::remove_file(record).unwrap();
    assert_held(&mut world, "one", "recovered without this host at 2026-01-31T12:00:00Z").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_primary_leaves_a_directory_archive_alone_and_stops() {
    if !world::is_possible() {
        return;
    }
    let (mut world, lost, survivor) = two_members().await;
    make_worms(&mut world, &lost, 1).await;
    world.member(&survivor).stop();
    world.await_async(&lost, SOON).await;
    write_for_postgres(&world.member(&survivor).dir.join("lost-hosts"), RECOVERY);
    let segment = ask(&mut world, &lost, CURRENT_SEGMENT).await;
    world.member(&survivor).start();
    // Its shutdown completes the segment.
    await_stopped(&mut world, &lost).await;
    let log = fs::read_to_string(world.member(&lost).dir.join("state/postgres.log")).unwrap();
    assert!(log.contains("recovered without this host"), "{log}");
    assert!(world.member(&lost).dir.join(format!("data/pg_wal/archive_status/{segment}.ready")).exists());
    assert_held(&mut world, &lost, "recovered without this host").await;
}
