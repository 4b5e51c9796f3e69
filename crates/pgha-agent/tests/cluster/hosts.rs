//! Hosts that differ in their disks, directories or libraries.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use pgha_core::types::lsn::{Lsn, Segment, SegmentSize};
use pgha_core::wire::rest::SwitchoverBody;

use super::misconfiguration::await_finding;
use super::{SOON, make_worms, two_members};
use crate::server::postgres_bin;
use crate::world::{self, World};

/// A primary and its standby, each with a directory of its own at the path that comes with them.
async fn two_hosts() -> (World, PathBuf) {
    let mut world = World::new();
    for name in ["one", "two"] {
        world.add(name);
    }
    let srv = world.separate();
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    world.member("two").start();
    world.await_standbys(&["two"], SOON).await;
    (world, srv)
}

async fn run(world: &mut World, name: &str, sql: &str) {
    let client = world.member(name).connect().await.unwrap();
    client.batch_execute(sql).await.unwrap();
}

/// Seen in the field: the standby dies in replay, is copied again and again, and each copy fails for the same reason.
#[tokio::test(flavor = "multi_thread")]
async fn a_directory_that_a_standby_lacks_is_named_and_nothing_is_copied_for_it() {
    if !world::is_possible() {
        return;
    }
    let (mut world, srv) = two_hosts().await;
    make_worms(&mut world, "one", 1).await;
    let data = world.member("two").dir.join("data").metadata().unwrap().ino();
    world.member("one").make("ts");
    run(&mut world, "one", &format!("CREATE TABLESPACE ts LOCATION '{}/ts'", srv.display())).await;
    world.await_reason("two", "backing_off", SOON).await;
    let why = world.member("two").why().await.unwrap().reason;
    assert!(why.contains("ts\" does not exist (HINT: Create this directory for the tablespace"), "{why}");
    // More than five starts, after which the data would be to blame.
    wait_while!(
        world.member("two").log().matches("code=\"rejoin_start\"").count() < 8,
        4 * SOON,
        "it is not tried again\n{}",
        world.logs()
    );
    let log = world.member("two").log();
    let log = log.split_once("\"following\"").unwrap().1;
    for other in ["giving_up", "rejoin_rewind", "rejoin_clone"] {
        assert!(!log.contains(other), "{other}\n{}", world.logs());
    }
    world.member("two").make("ts");
    world.await_standbys(&["two"], SOON).await;
    assert_eq!(world.member("two").dir.join("data").metadata().unwrap().ino(), data, "it was copied");
}

/// The number of rows, as soon as there are some.
async fn rows(world: &mut World, name: &str, table: &str) -> i64 {
    let sql = format!("SELECT count(*) FROM {table}");
    let row = wait_for!(world.member(name).row(&sql).await, SOON, "{name} has no {table}\n{}", world.logs());
    row.get(0)
}

/// Waits until the log of a member has so many of these words.
async fn await_log(world: &mut World, name: &str, words: &str, times: usize) {
    let begun = Instant::now();
    while world.member(name).log().matches(words).count() < times {
        assert!(begun.elapsed() < 2 * SOON, "{name} does not say {words:?}\n{}", world.logs());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Waits until nothing of a copy is left.
async fn await_tidy(world: &mut World, name: &str, places: &[PathBuf], entries: usize) {
    let data = world.member(name).dir.join("data");
    let mut left: Vec<usize>;
    wait_while!(
        {
            left = places.iter().map(|place| std::fs::read_dir(place).unwrap().count()).collect();
            let old = ["old", "new"].iter().any(|part| data.with_extension(part).exists());
            old || left.iter().any(|count| *count != entries)
        },
        SOON,
        "{places:?} have {left:?} entries\n{}",
        world.logs()
    );
}

async fn reinit(world: &mut World, name: &str) {
    world.member(name).authorized().reinitialize().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn tablespaces_are_copied_beside_the_old_ones_and_rewound() {
    if !world::is_possible() {
        return;
    }
    let (mut world, srv) = two_hosts().await;
    for (name, space) in [("one", "ts"), ("two", "ts"), ("one", "later"), ("two", "later")] {
        world.member(name).make(space);
    }
    run(&mut world, "one", &format!("CREATE TABLESPACE ts LOCATION '{}/ts'", srv.display())).await;
    run(&mut world, "one", "CREATE TABLE inside TABLESPACE ts AS SELECT generate_series(1, 1000)").await;
    assert_eq!(rows(&mut world, "two", "inside").await, 1000);
    let own = [world.member("two").srv().join("ts")];
    // One that is broken off anywhere leaves nothing that the next one minds.
    for cut in 0..4 {
        let copies = world.member("two").log().matches("action=Clone").count();
        reinit(&mut world, "two").await;
        await_log(&mut world, "two", "action=Clone", copies + 1).await;
        tokio::time::sleep(Duration::from_millis(150 * cut)).await;
        world.member("two").power_off();
        world.member("two").start();
        world.await_standbys(&["two"], SOON).await;
        assert_eq!(rows(&mut world, "two", "inside").await, 1000);
    }
    // A copy needs a place for replication alone.
    run(&mut world, "one", "ALTER DATABASE postgres CONNECTION LIMIT 0").await;
    reinit(&mut world, "two").await;
    let copies = world.member("two").log().matches("cloned source=one").count();
    await_log(&mut world, "two", "cloned source=one", copies + 1).await;
    world.await_standbys(&["two"], SOON).await;
    run(&mut world, "one", "ALTER DATABASE postgres CONNECTION LIMIT -1").await;
    await_tidy(&mut world, "two", &own, 1).await;
    assert_eq!(rows(&mut world, "two", "inside").await, 1000);
    // The other one comes back, and finds a tablespace that it never had.
    make_worms(&mut world, "one", 1).await;
    world.await_heir("one", "two", SOON).await;
    world.member("one").power_off();
    world.await_primary(&["one"], SOON).await;
    run(&mut world, "two", &format!("CREATE TABLESPACE later LOCATION '{}/later'", srv.display())).await;
    run(&mut world, "two", "CREATE TABLE after TABLESPACE later AS SELECT generate_series(1, 500)").await;
    world.member("one").start();
    await_log(&mut world, "one", "rewound source=two", 1).await;
    world.await_standbys(&["one"], SOON).await;
    assert_eq!((rows(&mut world, "one", "inside").await, rows(&mut world, "one", "after").await), (1000, 500));
}

/// Postgres would make the directory anew, recover, and pass over the WAL of what was in it: the rows are gone when the disk is back.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_waits_for_the_disk_of_its_tablespace() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    world.add("one");
    let srv = world.separate();
    world.member("one").make("ts");
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    run(&mut world, "one", &format!("CREATE TABLESPACE ts LOCATION '{}/ts'", srv.display())).await;
    run(&mut world, "one", "CREATE TABLE inside TABLESPACE ts AS SELECT generate_series(1, 100)").await;
    let (disk, away) = ["ts", "away"].map(|name| world.member("one").srv().join(name)).into();
    for mount_point in [false, true] {
        std::fs::rename(&disk, &away).unwrap();
        if mount_point {
            world.member("one").make("ts");
        }
        world.member("one").kill_postmaster();
        let how = if mount_point { "ts is empty" } else { "ts does not exist" };
        await_log(&mut world, "one", how, 1).await;
        if mount_point {
            std::fs::remove_dir(&disk).unwrap();
        }
        std::fs::rename(&away, &disk).unwrap();
        world.await_primary(&[], SOON).await;
        assert_eq!(rows(&mut world, "one", "inside").await, 100);
    }
}

/// Adds a line to the section of Postgres.
fn set(world: &mut World, name: &str, line: &str) {
    let path = world.member(name).dir.join("agent.toml");
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, text.replace("supervisor = \"direct\"", &format!("supervisor = \"direct\"\n{line}")))
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn wal_on_a_disk_of_its_own_stays_there() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    for name in ["one", "two"] {
        world.add(name);
        world.member(name).make("wal");
        let wal = world.member(name).srv().join("wal");
        set(&mut world, name, &format!("wal_dir = \"{}\"", wal.display()));
    }
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    world.member("two").start();
    world.await_standbys(&["two"], SOON).await;
    let place = |world: &mut World, name: &str| {
        let link = std::fs::read_link(world.member(name).dir.join("data/pg_wal")).unwrap();
        link.file_name().unwrap().to_str().unwrap().to_owned()
    };
    assert_eq!(["one", "two"].map(|name| place(&mut world, name)), ["pg_wal.1", "pg_wal.1"]);
    reinit(&mut world, "two").await;
    await_log(&mut world, "two", "cloned source=one", 2).await;
    world.await_standbys(&["two"], SOON).await;
    assert_eq!(place(&mut world, "two"), "pg_wal.2");
    let own = [world.member("two").srv().join("wal")];
    await_tidy(&mut world, "two", &own, 1).await;
    make_worms(&mut world, "one", 1).await;
    world.await_heir("one", "two", SOON).await;
    world.member("one").power_off();
    world.await_primary(&["one"], SOON).await;
    make_worms(&mut world, "two", 1).await;
    world.member("one").start();
    await_log(&mut world, "one", "rewound source=two", 1).await;
    world.await_standbys(&["one"], SOON).await;
    assert_eq!(place(&mut world, "one"), "pg_wal.1");
}

/// As after an adoption in place.
#[tokio::test(flavor = "multi_thread")]
async fn a_clone_keeps_its_wal_if_wal_dir_was_pg_wal_itself() {
    if !world::is_possible() {
        return;
    }
    let (mut world, _, second) = two_members().await;
    world.member(&second).stop();
    let [link, wal] = ["data/pg_wal", "wal"].map(|path| world.member(&second).dir.join(path));
    std::fs::rename(&link, &wal).unwrap();
    std::os::unix::fs::symlink(&wal, &link).unwrap();
    set(&mut world, &second, &format!("wal_dir = \"{}\"", wal.display()));
    world.member(&second).start();
    world.await_standbys(&[&second], SOON).await;
    reinit(&mut world, &second).await;
    await_log(&mut world, &second, "cloned source=", 2).await;
    world.await_standbys(&[&second], SOON).await;
    await_tidy(&mut world, &second, &[wal], 1).await;
    assert!(link.join("archive_status").exists(), "{}", world.logs());
}

/// A file system in memory, with what `mke2fs` leaves in one.
pub(super) struct Disk(PathBuf);

impl Disk {
    pub(super) fn mount(at: &Path) -> Self {
        std::fs::create_dir_all(at).unwrap();
        let postgres = nix::unistd::User::from_name("postgres").unwrap().unwrap();
        let options = format!("size=300m,mode=700,uid={},gid={}", postgres.uid, postgres.gid);
        let mut mount = Command::new("mount");
        assert!(mount.args(["-t", "tmpfs", "-o", &options, "pgha-test"]).arg(at).status().unwrap().success());
        std::fs::create_dir(at.join("lost+found")).unwrap();
        std::fs::set_permissions(at.join("lost+found"), std::os::unix::fs::PermissionsExt::from_mode(0o700)).unwrap();
        Self(at.to_path_buf())
    }
}

impl Disk {
    pub(super) fn remount(&self, how: &str) {
        let mut mount = Command::new("mount");
        assert!(mount.args(["-o", &format!("remount,{how}")]).arg(&self.0).status().unwrap().success());
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

/// Without that heartbeat, the agent would not ask the guard to thaw a frozen primary.
#[tokio::test(flavor = "multi_thread")]
async fn the_guard_keeps_its_heartbeat_in_a_full_run_directory() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    world.add("one");
    let run_dir = world.member("one").dir.join("run");
    let disk = Disk::mount(&run_dir);
    disk.remount("size=1m");
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    // Each replaced file frees a page for a moment.
    for round in 0..50 {
        let full = std::fs::write(run_dir.join(format!("ballast{round}")), vec![0; 1 << 20]).unwrap_err();
        assert_eq!(full.kind(), std::io::ErrorKind::StorageFull);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(pgha_host::heartbeat::is_alive(&run_dir), "{}", world.logs());
    make_worms(&mut world, "one", 1).await;
}

/// As the agent's unit shows it directories that nobody has named: `pg_rewind` would find out halfway.
#[tokio::test(flavor = "multi_thread")]
async fn a_rewind_does_not_begin_where_it_cannot_write() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    for name in ["one", "two"] {
        world.add(name);
    }
    let disk = Disk::mount(&world.member("one").srv());
    set(&mut world, "one", &format!("wal_dir = \"{}\"", disk.0.display()));
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    world.member("two").start();
    world.await_standbys(&["two"], SOON).await;
    make_worms(&mut world, "one", 1).await;
    world.await_heir("one", "two", SOON).await;
    world.member("one").power_off();
    world.await_primary(&["one"], SOON).await;
    make_worms(&mut world, "two", 1).await;
    disk.remount("ro");
    world.member("one").start();
    world.await_reason("one", "backing_off", SOON).await;
    let why = world.member("one").why().await.unwrap().reason;
    assert!(why.contains("pg_wal.1 (Read-only file system)"), "{why}");
    let told = await_finding(&mut world, "one", "directory_closed").await;
    assert!(told.contains("cannot write to"), "{told}");
    disk.remount("rw");
    await_log(&mut world, "one", "rewound source=two", 1).await;
    world.await_standbys(&["one"], SOON).await;
    assert!(!world.member("one").log().contains("rejoin_clone"), "{}", world.logs());
    for name in ["one", "two"] {
        world.member(name).stop();
    }
    drop(disk);
}

/// One member's data directory is a mount point, the other's a link.
#[tokio::test(flavor = "multi_thread")]
async fn the_data_directory_may_be_a_mount_point_or_a_link() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    for name in ["one", "two"] {
        world.add(name);
    }
    let disk = Disk::mount(&world.member("one").dir.join("data"));
    // What is above the directory that the link leads to is not for Postgres to write.
    let above = world.member("two").srv().join("disk");
    std::fs::create_dir_all(&above).unwrap();
    std::fs::set_permissions(&above, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    std::os::unix::fs::symlink(world.member("two").srv().join("disk/pg"), world.member("two").dir.join("data"))
        .unwrap();
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    world.member("two").start();
    world.await_reason("two", "data_unusable", SOON).await;
    let why = world.member("two").why().await.unwrap().reason;
    assert!(why.contains("disk/pg, which does not exist: is its disk mounted?"), "{why}");
    // It is, and the directory is there as well.
    world.member("two").make("disk/pg");
    world.member("two").stop();
    world.member("two").start();
    world.await_standbys(&["two"], SOON).await;
    make_worms(&mut world, "one", 3).await;
    reinit(&mut world, "two").await;
    await_log(&mut world, "two", "cloned source=one", 2).await;
    world.await_standbys(&["two"], SOON).await;
    world.await_heir("one", "two", SOON).await;
    let body =
        SwitchoverBody { leader: None, candidate: Some("two".try_into().unwrap()), scheduled_at: None, force: false };
    let answer = world.member("one").authorized().switchover(&body).await.unwrap();
    assert_eq!(answer.status, 200, "{}", answer.text);
    world.await_standbys(&["one"], SOON).await;
    reinit(&mut world, "one").await;
    await_log(&mut world, "one", "cloned source=two", 1).await;
    world.await_standbys(&["one"], SOON).await;
    assert_eq!(rows(&mut world, "one", "worms").await, 3);
    for name in ["one", "two"] {
        world.member(name).stop();
    }
    drop(disk);
}

/// A cluster that somebody has made by hand, with segments of WAL of 1 MiB.
fn initdb(world: &mut World, name: &str) {
    let dir = world.member(name).dir.clone();
    std::fs::write(dir.join("password"), "secret-for-tests").unwrap();
    let made = Command::new("runuser")
        .args(["-u", "postgres", "--"])
        .arg(postgres_bin().join("initdb"))
        .args(["--no-sync", "--data-checksums"])
        .args(["--wal-segsize=1", "--auth-local=peer", "--auth-host=scram-sha-256", "--locale=C.UTF-8"])
        .arg(format!("--pwfile={}", dir.join("password").display()))
        .arg(format!("--pgdata={}", dir.join("data").display()))
        .stdout(std::process::Stdio::null())
        .status();
    assert!(made.unwrap().success());
}

/// What a lost primary had written lies in segments that are counted as they are.
#[tokio::test(flavor = "multi_thread")]
async fn segments_of_another_length_are_counted_as_they_are() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    for name in ["one", "two"] {
        world.add(name);
    }
    initdb(&mut world, "one");
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    world.member("two").start();
    world.await_standbys(&["two"], SOON).await;
    make_worms(&mut world, "one", 1).await;
    run(&mut world, "one", "CREATE TABLE much AS SELECT repeat('x', 700) FROM generate_series(1, 9000)").await;
    world.await_heir("one", "two", SOON).await;
    // Rows that only the first one has.
    world.member("two").power_off();
    world.await_async("one", SOON).await;
    make_worms(&mut world, "one", 7).await;
    world.member("one").power_off();
    world.member("two").start();
    let body =
        SwitchoverBody { leader: None, candidate: Some("two".try_into().unwrap()), scheduled_at: None, force: false };
    let begun = Instant::now();
    while world.member("two").authorized().failover(&body).await.is_err() {
        assert!(begun.elapsed() < SOON, "no failover\n{}", world.logs());
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    world.await_primary(&["one"], SOON).await;
    make_worms(&mut world, "two", 1).await;
    world.member("one").start();
    await_log(&mut world, "one", "rewound source=two", 1).await;
    world.await_standbys(&["one"], SOON).await;
    let discarded = wait_for!(
        world.member("one").authorized().discarded().await.unwrap().0.into_iter().find(|it| it.committed > 0),
        SOON,
        "nothing was discarded\n{}",
        world.logs()
    );
    assert_eq!(discarded.tables.get("postgres.public.worms"), Some(&7));
    let size = SegmentSize::of_bytes(1 << 20).unwrap();
    let first = Segment::of(discarded.timeline, discarded.from, size).to_string();
    assert!(discarded.quarantine.ends_with(&first), "{} does not begin with {first}", discarded.quarantine);
    // Of the timeline that ended, the archive has what the new primary has whole.
    let last = Segment::of(discarded.timeline, discarded.from, size);
    let before = Segment::of(discarded.timeline, Lsn(discarded.from.0 - size.bytes()), size);
    wait_while!(
        !world.archive().join(before.to_string()).exists(),
        SOON,
        "{before} is not in the archive\n{}",
        world.logs()
    );
    assert!(!world.archive().join(last.to_string()).exists(), "{last} ended there");
}

/// What a standby lacks shows only once it leads, unless it is told before.
#[tokio::test(flavor = "multi_thread")]
async fn locales_and_collations_that_a_member_has_not_are_told() {
    if !world::is_possible() {
        return;
    }
    let (mut world, _) = two_hosts().await;
    run(&mut world, "one", "CREATE DATABASE other").await;
    // As if they had been made on a host that is another.
    run(&mut world, "one", "UPDATE pg_database SET datcollate = 'xx_YY.UTF-8' WHERE datname = 'other'").await;
    run(&mut world, "one", "UPDATE pg_database SET datcollversion = '1.0' WHERE datname = 'postgres'").await;
    for name in ["one", "two"] {
        let told = await_finding(&mut world, name, "locale_missing").await;
        assert!(told.contains("xx_YY.UTF-8") && told.contains("database other"), "{told}");
        let told = await_finding(&mut world, name, "collation_changed").await;
        assert!(told.contains("database postgres") && told.contains("version 1.0"), "{told}");
    }
}
