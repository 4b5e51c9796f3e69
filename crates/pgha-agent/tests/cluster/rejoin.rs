//! Rejoining after a failover: recycled WAL, and data that has not been started since its clone or rewind.

use std::fs;
use std::process::Command;

use pgha_core::types::lsn::{Segment, SegmentSize};

use super::archive::CURRENT_SEGMENT;
use super::{SOON, make_worms, two_members};
use crate::hosts::Disk;
use crate::place::{as_postgres, give_to_postgres, write_for_postgres};
use crate::server::postgres_bin;
use crate::sites::await_rows;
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
