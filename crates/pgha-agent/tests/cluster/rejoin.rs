//! Rejoining after a failover: recycled WAL, clones from the repository, and data that has not been started since its clone or rewind.

use std::fs;
use std::path::Path;
use std::process::Command;

use pgha_core::observation::ControlState;
use pgha_core::types::lsn::{Lsn, Segment, SegmentSize};
use pgha_postgres::datadir::control;

use super::archive::CURRENT_SEGMENT;
use super::{SOON, make_worms, two_members};
use crate::hosts::Disk;
use crate::place::{as_postgres, give_to_postgres, write_for_postgres};
use crate::repository;
use crate::server::postgres_bin;
use crate::sites::{await_rows, logged};
use crate::timelines::archive_all;
use crate::topology::{ask, await_answer, three_members};
use crate::world::{self, PASSWORD, World};

#[tokio::test(flavor = "multi_thread")]
async fn recycled_segments_need_no_space_in_the_quarantine() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    make_worms(&mut world, &first, 1).await;
    world.await_heir(&first, &second, SOON).await;
    let current = ask(&mut world, &first, CURRENT_SEGMENT).await;
    world.member(&first).power_off();
    let wal = world.member(&first).dir.join("data/pg_wal");
    let mut segment = Segment::parse(&current).unwrap();
    for _ in 0..8 {
        segment = Segment::of(segment.timeline, segment.end(SegmentSize::USUAL), SegmentSize::USUAL);
        fs::copy(wal.join(&current), wal.join(segment.to_string())).unwrap();
        give_to_postgres(&wal.join(segment.to_string()));
    }
    let disk = Disk::mount(&world.member(&first).dir.join("state/quarantine"));
    disk.remount("size=120m");
    world.await_primary(&[&first], SOON).await;
    make_worms(&mut world, &second, 1).await;

    world.member(&first).start();
    await_rows(&mut world, &[&first], 2).await;
    let log = world.member(&first).log();
    assert!(log.contains("rewound source=") && log.contains("segments=1 "), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rewind_copies_only_the_wal_that_its_recovery_needs() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    world.configure(&first, serde_json::json!({"synchronous_mode": false, "maximum_lag_on_failover": 1 << 30})).await;
    world.await_async(&first, SOON).await;
    make_worms(&mut world, &first, 1).await;
    await_rows(&mut world, &[&second], 1).await;
    world.member(&second).power_off();
    make_worms(&mut world, &first, 7).await;
    world.member(&first).power_off();
    promote(&mut world, &second).await;
    archive_all(&mut world, &second).await;
    let current = ask(&mut world, &second, CURRENT_SEGMENT).await;
    let segment = Segment::parse(&current).unwrap();
    let recycled = Segment::of(segment.timeline, Lsn(1 << 32), SegmentSize::USUAL).to_string();
    let wal = world.member(&second).dir.join("data/pg_wal");
    fs::copy(wal.join(&current), wal.join(&recycled)).unwrap();
    give_to_postgres(&wal.join(&recycled));
    // The archive cannot make up for WAL that the rewind removes.
    let archived = fs::read_dir(world.archive()).unwrap().map(|entry| entry.unwrap());
    for entry in archived.filter(|entry| Segment::parse(&entry.file_name().to_string_lossy()).is_some()) {
        fs::remove_file(entry.path()).unwrap();
    }

    world.member(&first).start();
    await_rows(&mut world, &[&first], 2).await;
    let (log, own) = (world.member(&first).log(), world.member(&first).dir.join("data/pg_wal"));
    assert!(log.contains("rewound source=") && !log.contains("will copy all"), "{log}");
    assert!(wal.join(&recycled).exists() && !own.join(&recycled).exists(), "{log}");
}

/// A crash during `CLUSTER` leaves such a file only if no other process flushes the WAL first, so the test creates the files.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_table_gets_no_rows_from_files_that_the_former_primary_did_not_log() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    let create = "CREATE TABLE ghosts AS SELECT gen_random_uuid() AS id FROM generate_series(1, 2000)";
    world.member(&first).connect().await.unwrap().batch_execute(create).await.unwrap();
    let data = world.member(&first).dir.join("data");
    let ghosts = data.join(ask(&mut world, &first, "SELECT pg_relation_filepath('ghosts')").await);
    world.await_heir(&first, &second, SOON).await;
    world.member(&first).stop();
    let control = control::ControlData::read(&postgres_bin(), &data).await.unwrap();
    let next: u32 = control.field("Latest checkpoint's NextOID").unwrap();
    for oid in next..next + 32 {
        let unlogged = ghosts.with_file_name(oid.to_string());
        fs::copy(&ghosts, &unlogged).unwrap();
        give_to_postgres(&unlogged);
    }
    world.await_primary(&[&first], SOON).await;
    make_worms(&mut world, &second, 1).await;

    world.member(&first).start();
    await_rows(&mut world, &[&first], 1).await;
    assert!(ghosts.with_file_name(next.to_string()).exists(), "the files were removed\n{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn large_data_is_cloned_from_the_repository_or_else_from_the_primary() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, primary, standbys) = repository::cluster(&["one", "two"]).await;
    let standby = &standbys[0];
    let backup = repository.backup(world.member(&primary));
    make_worms(&mut world, &primary, 3).await;
    // It counts as data, but no backup copies a file of this name.
    let ballast = world.member(&primary).dir.join("data/global/pg_internal.init.1");
    assert!(as_postgres(Path::new("fallocate")).arg("--length=6G").arg(ballast).status().unwrap().success());
    let dir = world.member(standby).dir.clone();

    // The copy has the commits that were not archived when the clone began. A second run follows an interrupted one.
    let confirmed: Lsn = ask(&mut world, &primary, "SELECT pg_current_wal_flush_lsn()::text").await.parse().unwrap();
    world.member(standby).stop();
    let mut restore = as_postgres(&world.member(standby).program);
    restore.args(["restore", "standby", "--bytes=9000000000", "--files=1", "--config"]).arg(dir.join("agent.toml"));
    let mut interrupted = restore.spawn().unwrap();
    wait_while!(!dir.join("data.restore/fetched").exists(), 2 * SOON, "the copy does not start");
    interrupted.kill().and_then(|()| interrupted.wait()).unwrap();
    fs::remove_dir_all(dir.join("data.new")).unwrap();
    let output = restore.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let (control, _) = control::read(&postgres_bin(), &dir.join("data.new"), SOON).await.unwrap();
    assert!(control.state == ControlState::ShutDownInRecovery && control.min_recovery_end >= confirmed, "{control:?}");

    for (clones, is_damaged) in [(1, false), (2, true)] {
        world.member(standby).stop();
        fs::remove_dir_all(dir.join("data")).unwrap();
        if is_damaged {
            fs::remove_dir_all(backup.join("bundle")).unwrap();
        }
        world.member(standby).start();
        wait_while!(logged(&world, "cloning from the repository") < clones, SOON, "{}", world.logs());
        world.await_standbys(&[standby], 4 * SOON).await;
        await_rows(&mut world, &[standby], 3).await;
        assert_eq!(dir.join("data/backup_manifest").exists(), is_damaged, "{}", world.logs());
        assert!(!dir.join("data.restore").exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clone_whose_backup_ends_after_the_fork_point_is_rewound() {
    if !world::is_possible() {
        return;
    }
    let mut world = asynchronous_members().await;
    world.member("three").stop();
    let data = world.member("three").dir.join("data");
    fs::remove_dir_all(&data).unwrap();
    let mut backup = client(&mut world, "pg_basebackup", "one");
    backup.args(["--username=replicator", "--checkpoint=fast", "--max-rate=4M", "--no-sync", "--pgdata"]).arg(&data);
    let mut backup = backup.env("PGPASSWORD", r"r:e\p").spawn().unwrap();
    await_answer(&mut world, "one", "SELECT phase FROM pg_stat_progress_basebackup", "streaming database files").await;
    make_worms(&mut world, "one", 1).await;
    await_rows(&mut world, &["two"], 2).await;
    world.member("two").power_off();
    make_worms(&mut world, "one", 7).await;
    let last = ask(&mut world, "one", CURRENT_SEGMENT).await;
    assert!(backup.wait().unwrap().success());
    write_for_postgres(&data.join("standby.signal"), "");
    world.member("one").power_off();
    // `pg_basebackup` does not wait for the archive, so the end of the backup may be there or not.
    pgha_host::files::remove(&world.archive().join(last)).unwrap();

    promote(&mut world, "two").await;
    archive_all(&mut world, "two").await;
    world.member("three").start();
    world.await_standbys(&["three"], SOON).await;
    await_rows(&mut world, &["three"], 3).await;
    assert!(world.member("three").log().contains("rewound source=two"), "{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn data_that_was_not_consistent_since_its_rewind_is_not_rewound_again() {
    if !world::is_possible() {
        return;
    }
    let mut world = asynchronous_members().await;
    world.member("one").power_off();
    let second = world.await_primary(&["one"], SOON).await;
    let third = if second == "two" { "three" } else { "two" };
    make_worms(&mut world, &second, 1).await;
    await_rows(&mut world, &[third], 2).await;
    world.member(&second).connect().await.unwrap().batch_execute("CHECKPOINT").await.unwrap();
    world.member(third).stop();
    make_worms(&mut world, &second, 7).await;

    let data = world.member("one").dir.join("data");
    let mut rewind = client(&mut world, "pg_rewind", &second);
    let output = rewind.args(["--source-server=dbname=postgres user=postgres", "-D"]).arg(&data).output().unwrap();
    assert!(output.status.success() && data.join("backup_label").exists(), "{output:?}");
    write_for_postgres(&data.join("standby.signal"), "");
    world.member(&second).power_off();

    promote(&mut world, third).await;
    world.member("one").start();
    await_rows(&mut world, &["one"], 3).await;
    let log = world.member("one").log();
    assert!(log.contains("has not reached a consistent state") && !log.contains("rewound source="), "{log}");
}

/// `one` is the primary, every member has one row, and a standby is promoted however far it lags.
async fn asynchronous_members() -> World {
    let mut world = three_members([""; 3]).await;
    world.configure("one", serde_json::json!({"synchronous_mode": false, "maximum_lag_on_failover": 1 << 30})).await;
    world.await_async("one", SOON).await;
    make_worms(&mut world, "one", 1).await;
    await_rows(&mut world, &["two", "three"], 1).await;
    world
}

/// Starts the only remaining member, and adds a row once it is the primary.
pub(super) async fn promote(world: &mut World, name: &str) {
    world.member(name).start();
    wait_while!(world.primary().await.as_deref() != Some(name), 2 * SOON, "{name} is not promoted\n{}", world.logs());
    make_worms(world, name, 1).await;
}

/// A program of PostgreSQL that connects to `member`.
fn client(world: &mut World, program: &str, member: &str) -> Command {
    let mut command = as_postgres(&postgres_bin().join(program));
    command.env("PGHOST", "127.0.0.1").env("PGPORT", world.member(member).postgres_port.to_string());
    command.env("PGPASSWORD", PASSWORD);
    command
}
