//! How a slow or unreachable WAL archive affects a change of primary.

use std::path::Path;
use std::time::{Duration, SystemTime};

use nix::sys::stat::Mode;
use pgha_core::wire::rest::SwitchoverBody;

use super::{SOON, count, make_worms, two_members};
use crate::place::write_for_postgres;
use crate::repository;
use crate::topology::{ask, await_answer, three_members};
use crate::world::{self, World};

/// A pipe that nobody writes stands for an archive that does not answer. The standby asks for it as soon as its stream ends.
async fn hang_archive(world: &mut World, primary: &str, standby: &str) {
    let client = world.member(primary).connect().await.unwrap();
    let segment: String = client.query_one("SELECT pg_walfile_name(pg_current_wal_lsn())", &[]).await.unwrap().get(0);
    nix::unistd::mkfifo(&world.archive().join(&segment), Mode::from_bits_truncate(0o644)).unwrap();
    // The standby has asked for this segment when it started, and would spare the archive the same question.
    std::fs::write(world.member(standby).dir.join("run/lacked"), "").unwrap();
    let asked = world.member(standby).dir.join("run/received");
    std::fs::write(&asked, format!("{segment}\n")).unwrap();
    std::fs::File::open(&asked).unwrap().set_modified(SystemTime::now() - Duration::from_secs(6)).unwrap();
}

/// The same for running standbys without an upstream. Returns once the recovery of each waits for the archive.
pub(super) async fn hang_recovery(world: &mut World, archive: &Path, segment: &str, standbys: &[&str]) {
    let event = "SELECT coalesce(wait_event, '') FROM pg_stat_activity WHERE backend_type = 'startup'";
    for name in standbys {
        await_answer(world, name, "SHOW primary_conninfo", "").await;
    }
    nix::unistd::mkfifo(&archive.join(segment), Mode::from_bits_truncate(0o644)).unwrap();
    for name in standbys {
        await_answer(world, name, event, "RestoreCommand").await;
    }
}

pub(super) const CURRENT_SEGMENT: &str = "SELECT pg_walfile_name(pg_current_wal_lsn())";

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_that_hangs_keeps_no_restarted_standby_from_voting() {
    if !world::is_possible() {
        return;
    }
    let (mut world, standbys) = (three_members([""; 3]).await, ["two", "three"]);
    world.configure("one", serde_json::json!({"synchronous_mode": "quorum"})).await;
    for name in standbys {
        wait_while!(world.member(name).probe("/quorum").await != Some(200), SOON, "no vote\n{}", world.logs());
    }
    make_worms(&mut world, "one", 5).await;
    let (segment, archive) = (ask(&mut world, "one", CURRENT_SEGMENT).await, world.archive());
    // No election begins before the archive hangs.
    world.stop_zookeeper();
    for name in ["two", "three", "one"] {
        world.member(name).power_off();
    }
    for name in standbys {
        world.member(name).start();
    }
    hang_recovery(&mut world, &archive, &segment, &standbys).await;
    world.continue_zookeeper();
    let primary = world.await_primary(&["one"], 3 * SOON).await;
    assert_eq!(count(&mut world, &primary).await, 5);
}

#[tokio::test]
async fn an_archive_that_hangs_keeps_no_standby_from_taking_over() {
    if !world::is_possible() {
        return;
    }
    for synchronous in [true, false] {
        let (mut world, first, second) = two_members().await;
        make_worms(&mut world, &first, 5).await;
        if !synchronous {
            world.configure(&first, serde_json::json!({"synchronous_mode": false})).await;
            world.await_async(&first, SOON).await;
        }
        hang_archive(&mut world, &first, &second).await;
        world.member(&first).power_off();
        assert_eq!(world.await_primary(&[&first], 2 * SOON).await, second);
        assert_eq!(count(&mut world, &second).await, 5);
        let has_waited = world.member(&second).log().contains("the archive does not respond");
        assert_eq!(has_waited, !synchronous, "only a standby that may lack commits waits for it\n{}", world.logs());
    }
}

#[tokio::test]
async fn an_archive_that_hangs_keeps_no_standby_from_streaming() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    make_worms(&mut world, &first, 5).await;
    hang_archive(&mut world, &first, &second).await;
    let client = world.member(&first).connect().await.unwrap();
    client.batch_execute("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_replication").await.unwrap();
    let streams = "SELECT count(*)::text FROM pg_stat_replication WHERE state = 'streaming'";
    await_answer(&mut world, &first, streams, "1").await;
    assert!(world.member(&second).log().contains("the archive does not respond"), "{}", world.logs());
}

#[tokio::test]
async fn the_last_segment_is_filled_before_a_switchover_and_archived_after_it() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    world.await_heir(&first, &second, SOON).await;
    let client = world.member(&first).connect().await.unwrap();
    client.batch_execute("SELECT pg_switch_wal()").await.unwrap();
    make_worms(&mut world, &first, 5).await;
    let segment: String = client.query_one("SELECT pg_walfile_name(pg_current_wal_lsn())", &[]).await.unwrap().get(0);
    let body = SwitchoverBody {
        leader: None,
        candidate: Some(second.as_str().try_into().unwrap()),
        scheduled_at: None,
        force: false,
    };
    world.member(&first).authorized().switchover(&body).await.unwrap();
    assert_eq!(count(&mut world, &second).await, 5);
    let archived = world.archive().join(&segment);
    wait_while!(!archived.exists(), SOON, "{segment} is not archived\n{}", world.logs());
    // How far the filling gets in its time depends on the machine.
    let written = std::fs::read(archived).unwrap().iter().filter(|byte| **byte != 0).count();
    assert!(written > 1 << 20, "{written} bytes\n{}", world.logs());
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_last_segment_of_a_shutdown_is_pushed_synchronously() {
    if !world::is_possible() {
        return;
    }
    let (mut world, repository, name, _) = repository::cluster(&["one"]).await;
    let dir = world.member(&name).dir.clone();
    let read = |file: &str| std::fs::read_to_string(dir.join(file)).unwrap();
    let asynchronous = format!(
        "[global:archive-push]\narchive-async=y\nlog-level-console=info\nspool-path={}/data/base/pgsql_tmp/pgsql_tmp.archive\n",
        dir.display()
    );
    write_for_postgres(&dir.join("pgbackrest.conf"), &(read("pgbackrest.conf") + &asynchronous));
    // The second round shows that the restart has ended synchronous pushing.
    for _ in 0..2 {
        make_worms(&mut world, &name, 1).await;
        let session = world.member(&name).connect().await.unwrap();
        let segment = async |position: &str| -> String {
            session.query_one(&format!("SELECT pg_walfile_name({position})"), &[]).await.unwrap().get(0)
        };
        let first = segment("pg_switch_wal()").await;
        await_answer(&mut world, &name, "SELECT coalesce(last_archived_wal, '') FROM pg_stat_archiver", &first).await;
        make_worms(&mut world, &name, 1).await;
        let last = segment("pg_current_wal_lsn()").await;
        world.member(&name).stop();
        repository.segment(&last).await;
        let log = read("state/postgres.log");
        assert!(log.contains(&format!("'{first}' to the archive asynchronously")), "{log}");
        assert!(log.contains(&format!("'{last}' to the archive\n")), "{log}");
        world.member(&name).start();
        world.await_primary(&[], SOON).await;
    }
}
