//! Stray timelines, conflicts in the archive, rejoining an idle cluster, and slow recovery.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pgha_core::wire::rest::SwitchoverBody;

use super::{SOON, count, make_worms, two_members};
use crate::candidates::switchover;
use crate::hosts::Disk;
use crate::only_copy::await_kept;
use crate::place::{as_postgres, give_to_postgres, write_for_postgres};
use crate::quarantine::await_discarded;
use crate::records::forget;
use crate::repository;
use crate::server::{postgres_bin, require_pgbackrest};
use crate::topology::await_answer;
use crate::world::{self, World};

const WORMS: &str = "SELECT count(*)::text FROM worms";
const UNARCHIVED: &str = "SELECT count(*)::text FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'";
const SEGMENT: &str = "SELECT pg_walfile_name(pg_current_wal_lsn())";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Archive {
    Directory,
    Pgbackrest,
}

fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}

fn pgbackrest(world: &mut World) -> Command {
    let mut command = as_postgres(Path::new("pgbackrest"));
    command.arg(format!("--config={}", world.archive().join("pgbackrest.conf").display())).arg("--stanza=test");
    command.arg(format!("--pg1-path={}", world.member("one").dir.join("data").display()));
    command
}

/// `one` is the primary, `two` the synchronous standby, and `spare` never takes over.
async fn three_members(archive: Archive) -> World {
    let mut world = World::new();
    world.add("one");
    world.add("two");
    world.add_as("spare", "spare", "[tags]\nnofailover = true\nnosync = true");
    let dir = world.archive().display().to_string();
    if archive == Archive::Pgbackrest {
        let config = format!(
            "[global]\nrepo1-path={dir}/repo\nlock-path={dir}/lock\ncompress-type=lz4\nlog-level-file=off\nlog-level-console=warn\n"
        );
        write_for_postgres(&world.archive().join("pgbackrest.conf"), &config);
        for member in &world.members {
            member.edit(|text| {
                text.replace("kind = \"directory\"", "kind = \"pgbackrest\"\nstanza = \"test\"")
                    .replace(&format!("path = \"{dir}\""), &format!("config = \"{dir}/pgbackrest.conf\""))
            });
        }
    }
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    if archive == Archive::Pgbackrest {
        run(pgbackrest(&mut world).args(["--no-online", "stanza-create"]));
    }
    for name in ["two", "spare"] {
        world.member(name).start();
        world.await_standbys(&[name], SOON).await;
    }
    world.await_heir("one", "two", SOON).await;
    world
}

async fn text(world: &mut World, name: &str, sql: &str) -> String {
    world.member(name).connect().await.unwrap().query_one(sql, &[]).await.unwrap().get(0)
}

async fn execute(world: &mut World, name: &str, sql: &str) {
    world.member(name).connect().await.unwrap().batch_execute(sql).await.unwrap();
}

pub(super) async fn archive_all(world: &mut World, name: &str) {
    execute(world, name, "SELECT pg_switch_wal()").await;
    await_answer(world, name, UNARCHIVED, "0").await;
}

async fn has_finding(world: &mut World, name: &str, code: &str) -> Option<bool> {
    Some(world.member(name).why().await?.findings.iter().any(|finding| finding.code == code))
}

async fn await_finding(world: &mut World, name: &str, code: &str) {
    wait_while!(
        has_finding(world, name, code).await != Some(true),
        SOON,
        "{name} does not report {code}\n{}",
        world.logs()
    );
}

/// An operator recovers the data of `spare` without its agent, lets it promote and archive, and abandons it. Returns the
/// segment with its rows.
async fn rehearse_restore(world: &mut World) -> String {
    world.member("spare").stop();
    let dir = world.member("spare").dir.clone();
    fs::rename(dir.join("data/standby.signal"), dir.join("data/recovery.signal")).unwrap();
    let pg_ctl = |action: &str| {
        let mut command = as_postgres(&postgres_bin().join("pg_ctl"));
        run(command.arg("-D").arg(dir.join("data")).arg("-l").arg(dir.join("state/postgres.log")).arg(action));
    };
    pg_ctl("start");
    await_answer(world, "spare", "SELECT pg_is_in_recovery()::text", "false").await;
    make_worms(world, "spare", 100).await;
    let segment = text(world, "spare", SEGMENT).await;
    archive_all(world, "spare").await;
    pg_ctl("stop");
    segment
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stray_timeline_that_does_not_fit_into_the_quarantine_is_kept_by_a_clone() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members(Archive::Directory).await;
    make_worms(&mut world, "one", 1).await;
    await_answer(&mut world, "spare", WORMS, "1").await;
    let segment = rehearse_restore(&mut world).await;
    let disk = Disk::mount(&world.member("spare").dir.join("state/quarantine"));
    disk.remount("size=70m");
    make_worms(&mut world, "one", 1).await;
    world.member("spare").start();
    await_answer(&mut world, "spare", WORMS, "2").await;
    assert!(!await_kept(&mut world, "spare", &segment).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_loss_of_all_members_is_recovered_along_the_clusters_own_history() {
    if !world::is_possible() {
        return;
    }
    require_pgbackrest();
    let mut world = three_members(Archive::Pgbackrest).await;
    make_worms(&mut world, "one", 1).await;
    let (dir, port) = (world.member("one").dir.display().to_string(), world.member("one").postgres_port);
    let server = [format!("--pg1-port={port}"), format!("--pg1-socket-path={dir}/run")];
    run(pgbackrest(&mut world).args(server).args(["--start-fast", "--type=full", "backup"]));
    world.member("one").authorized().switchover(&switchover("one", Some("two"))).await.unwrap();
    world.await_heir("two", "one", SOON).await;
    make_worms(&mut world, "two", 1).await;
    archive_all(&mut world, "two").await;
    await_answer(&mut world, "spare", WORMS, "2").await;
    rehearse_restore(&mut world).await;
    make_worms(&mut world, "two", 1).await;
    archive_all(&mut world, "two").await;

    for name in ["one", "two"] {
        world.member(name).power_off();
    }
    forget(&world).await;
    let dir = world.member("one").dir.clone();
    for lost in ["data", "state", "run"].map(|name| dir.join(name)) {
        fs::remove_dir_all(&lost).unwrap();
        fs::create_dir(&lost).unwrap();
        give_to_postgres(&lost);
    }
    world.member("one").start();
    world.await_primary(&[], 4 * SOON).await;
    assert_eq!(count(&mut world, "one").await, 3, "{}", world.logs());
    let segment = text(&mut world, "one", SEGMENT).await;
    assert!(segment.as_str() > "00000004", "{segment} has the ID of the stray timeline");
}

/// As in a cluster of an earlier release, and in one that has never had a promotion.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_marks_its_timeline_in_a_repository_that_lacks_the_mark() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, name, _) = repository::cluster(&["one"]).await;
    make_worms(&mut world, &name, 1).await;
    archive_all(&mut world, &name).await;
    let queued = world.member(&name).dir.join("data/pg_wal/00000001.history.ours");
    wait_while!(!queued.exists(), 2 * SOON, "{}", world.logs());
    make_worms(&mut world, &name, 1).await;
    archive_all(&mut world, &name).await;
    let mut versions = fs::read_dir(repository.path.join("archive/test")).unwrap();
    assert!(versions.any(|it| it.unwrap().path().join("00000001.history.ours").exists()), "{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stray_timeline_is_reported_and_neither_followed_nor_reused() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members(Archive::Directory).await;
    make_worms(&mut world, "one", 1).await;
    world.member("two").stop();
    world.await_async("one", SOON).await;
    make_worms(&mut world, "one", 1).await;
    archive_all(&mut world, "one").await;
    rehearse_restore(&mut world).await;
    make_worms(&mut world, "one", 1).await;

    // The stray timeline branches off ahead of this standby, so Postgres could follow it.
    world.member("two").start();
    world.await_standbys(&["two"], SOON).await;
    await_answer(&mut world, "two", WORMS, "3").await;

    // Now it branches off behind the standby's restartpoint, and its history file is already in pg_wal.
    execute(&mut world, "one", "CHECKPOINT").await;
    make_worms(&mut world, "one", 1).await;
    await_answer(&mut world, "two", WORMS, "4").await;
    world.member("two").stop();
    let history = fs::read_to_string(world.archive().join("00000002.history")).unwrap();
    write_for_postgres(&world.member("two").dir.join("data/pg_wal/00000002.history"), &history);
    world.member("two").start();
    world.member("spare").start();
    world.await_standbys(&["two", "spare"], SOON).await;
    await_answer(&mut world, "spare", WORMS, "4").await;
    await_discarded(&mut world, "spare", 100).await;
    await_finding(&mut world, "one", "stray_timeline").await;

    world.member("spare").stop();
    world.await_heir("one", "two", SOON).await;
    let body =
        SwitchoverBody { leader: None, candidate: Some("two".try_into().unwrap()), scheduled_at: None, force: false };
    world.member("one").authorized().switchover(&body).await.unwrap();
    assert!(text(&mut world, "two", SEGMENT).await.starts_with("00000003"), "{}", world.logs());
    make_worms(&mut world, "two", 1).await;
    archive_all(&mut world, "two").await;
    assert_eq!(has_finding(&mut world, "two", "stray_timeline").await, Some(false));

    // A standby that has only the archive finds timeline 3 behind the stray one.
    world.member("spare").edit(|text| format!("{text}\nnostream = true\n"));
    world.member("spare").start();
    world.await_reason("spare", "replaying", SOON).await;
    await_answer(&mut world, "spare", WORMS, "5").await;
}

async fn conflicts_do_not_block(archive: Archive) {
    let mut world = three_members(archive).await;
    // Both promotions leave the same segment, at different positions.
    execute(&mut world, "one", "SELECT pg_switch_wal()").await;
    make_worms(&mut world, "one", 1).await;
    await_answer(&mut world, "spare", WORMS, "1").await;
    rehearse_restore(&mut world).await;
    await_finding(&mut world, "one", "stray_timeline").await;
    make_worms(&mut world, "one", 1).await;
    world.await_heir("one", "two", SOON).await;
    world.member("one").power_off();
    world.await_primary(&["one"], SOON).await;
    make_worms(&mut world, "two", 1).await;
    archive_all(&mut world, "two").await;
    assert!(world.member("two").log().contains(".partial"), "there was no conflict\n{}", world.logs());
    assert_eq!(has_finding(&mut world, "two", "archive_conflict").await, Some(false));

    // A full segment matters for recovery.
    make_worms(&mut world, "two", 1).await;
    let segment = text(&mut world, "two", SEGMENT).await;
    let dir = world.member("two").dir.clone();
    let other = if archive == Archive::Directory { world.archive() } else { dir.clone() }.join(&segment);
    fs::copy(dir.join("data/pg_wal").join(&segment), &other).unwrap();
    give_to_postgres(&other);
    if archive == Archive::Pgbackrest {
        run(pgbackrest(&mut world).arg("archive-push").arg(&other));
    }
    archive_all(&mut world, "two").await;
    await_finding(&mut world, "two", "archive_conflict").await;
    assert_ne!(fs::read(dir.join("state/archive-conflicts").join(&segment)).unwrap(), fs::read(&other).unwrap());
    make_worms(&mut world, "two", 1).await;
    let next = text(&mut world, "two", SEGMENT).await;
    archive_all(&mut world, "two").await;
    await_answer(&mut world, "two", "SELECT last_archived_wal FROM pg_stat_archiver", &next).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn conflicting_files_do_not_block_pgbackrest() {
    if world::is_possible() {
        require_pgbackrest();
        conflicts_do_not_block(Archive::Pgbackrest).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn conflicting_files_do_not_block_a_directory_archive() {
    if world::is_possible() {
        conflicts_do_not_block(Archive::Directory).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_rejoin_a_primary_that_is_idle_at_the_start_of_a_segment() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    make_worms(&mut world, &first, 1).await;
    world.configure(&first, serde_json::json!({"synchronous_mode": false})).await;
    world.await_async(&first, SOON).await;
    world.member(&second).power_off();
    make_worms(&mut world, &first, 1).await;
    world.member(&first).power_off();
    world.member(&second).start();
    world.await_primary(&[&first], SOON).await;
    await_checkpoint_after_promotion(&mut world, &second).await;
    // Unless it is stopped, the background writer logs one more record up to 15 s later.
    let writer = process(&mut world, &second, "background writer").await;
    kill(writer, Signal::SIGSTOP).unwrap();
    archive_all(&mut world, &second).await;
    let offset = "SELECT (pg_walfile_name_offset(pg_current_wal_insert_lsn())).file_offset::text";
    assert_eq!(text(&mut world, &second, offset).await, "40");

    world.member(&first).start();
    world.await_standbys(&[&first], SOON).await;
    assert!(world.member(&first).log().contains("rewound"), "{}", world.logs());
    assert_eq!(count(&mut world, &first).await, 1);

    for is_cloned in [false, true] {
        archive_all(&mut world, &second).await;
        world.member(&first).stop();
        if is_cloned {
            fs::remove_dir_all(world.member(&first).dir.join("data")).unwrap();
        }
        world.member(&first).start();
        world.await_standbys(&[&first], SOON).await;
    }
}

/// A `CHECKPOINT` of the test's own would not do: the agent's can be queued behind it.
async fn await_checkpoint_after_promotion(world: &mut World, name: &str) {
    let is_over = "SELECT (left(redo_wal_file, 8) = left(pg_walfile_name(pg_current_wal_lsn()), 8) AND NOT EXISTS \
                   (SELECT FROM pg_stat_activity WHERE state = 'active' AND query LIKE '%; CHECKPOINT'))::text \
                   FROM pg_control_checkpoint()";
    await_answer(world, name, is_over, "true").await;
}

async fn process(world: &mut World, name: &str, kind: &str) -> Pid {
    let sql = format!("SELECT pid::text FROM pg_stat_activity WHERE backend_type = '{kind}'");
    Pid::from_raw(text(world, name, &sql).await.parse().unwrap())
}

/// Lets a stopped process read about one megabyte.
fn advance(pid: Pid) {
    let read = || {
        let io = fs::read_to_string(format!("/proc/{pid}/io")).unwrap();
        io.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse::<u64>().ok()).unwrap()
    };
    let (before, begun) = (read(), Instant::now());
    kill(pid, Signal::SIGCONT).unwrap();
    while read() < before + (1 << 20) {
        assert!(begun.elapsed() < SOON, "replay does not advance");
    }
    kill(pid, Signal::SIGSTOP).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_may_replay_for_more_than_a_minute() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    // An early failover would wait for the replay before the promotion.
    world.configure(&first, serde_json::json!({"early_failover": false})).await;
    world.await_heir(&first, &second, SOON).await;
    let startup = process(&mut world, &second, "startup").await;
    kill(startup, Signal::SIGSTOP).unwrap();
    execute(&mut world, &first, "CREATE TABLE worms AS SELECT generate_series(1, 2000000) AS id").await;
    world.await_heir(&first, &second, SOON).await;
    let postmaster = world.member(&second).postmaster();
    world.member(&first).power_off();
    world.await_reason(&second, "busy", SOON).await;
    for _ in 0..3 {
        advance(startup);
        tokio::time::sleep(Duration::from_secs(22)).await;
    }
    assert_eq!(world.member(&second).postmaster(), postmaster, "{}", world.logs());
    kill(startup, Signal::SIGCONT).unwrap();
    assert_eq!(world.await_primary(&[&first], SOON).await, second);
    assert_eq!(world.member(&second).postmaster(), postmaster, "{}", world.logs());
    assert_eq!(count(&mut world, &second).await, 2_000_000);
}
