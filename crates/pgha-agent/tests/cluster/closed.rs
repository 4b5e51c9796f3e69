//! Transactions that keep a standby from serving queries: more than 64 subtransactions, or a lock on a system catalog.

use std::time::{Duration, Instant};

use nix::sys::stat::Mode;
use pgha_core::wire::rest::{RestartBody, SwitchoverBody};
use pgha_host::recovery::{Activity, Recovery};
use serde_json::json;

use super::archive::CURRENT_SEGMENT;
use super::topology::{ask, await_answer, three_members};
use super::{SOON, Writer, count, make_worms, nothing_lost, one_member, two_members, two_members_with};
use crate::world::{self, World};

/// An import that catches errors row by row.
const IMPORT: &str = "BEGIN; DO $$ BEGIN FOR row IN 1..100 LOOP
    BEGIN INSERT INTO worms DEFAULT VALUES; EXCEPTION WHEN unique_violation THEN NULL; END; END LOOP; END $$";

/// Runs `sql` in a session that stays open, and then makes every member's next start begin after it.
async fn across_checkpoint(world: &mut World, primary: &str, sql: &str) -> tokio_postgres::Client {
    make_worms(world, primary, 1).await;
    let (session, other) =
        (world.member(primary).connect().await.unwrap(), world.member(primary).connect().await.unwrap());
    session.batch_execute(sql).await.unwrap();
    other.batch_execute("CHECKPOINT").await.unwrap();
    make_worms(world, primary, 1).await;
    for name in names(world).iter().filter(|name| *name != primary) {
        await_answer(world, name, "SELECT count(*)::text FROM worms", "2").await;
        world.member(name).connect().await.unwrap().batch_execute("CHECKPOINT").await.unwrap();
    }
    session
}

fn names(world: &World) -> Vec<String> {
    world.members.iter().map(|member| member.name.clone()).collect()
}

async fn restart_closed(world: &mut World, standby: &str) {
    world.member(standby).power_off();
    world.member(standby).start();
    world.await_reason(standby, "standby_closed", SOON).await;
}

/// Whether `sync` has a quorum of one.
async fn needs_votes(world: &World) -> bool {
    let zookeeper = zookeeper_client::Client::connect(&world.zookeeper_address()).await.unwrap();
    let (record, _) = zookeeper.get_data("/service/test/sync").await.unwrap();
    serde_json::from_slice::<serde_json::Value>(&record).unwrap()["quorum"] == 1
}

/// Cuts the power of all members, and returns the next primary.
async fn blackout(world: &mut World) -> String {
    world.members.iter_mut().for_each(world::MemberProcess::power_off);
    let begun = Instant::now();
    world.members.iter_mut().for_each(world::MemberProcess::start);
    let primary = world.await_primary(&[], SOON).await;
    eprintln!("primary {:?} after the start", begun.elapsed());
    primary
}

async fn await_others(world: &World, primary: &str) {
    let names = names(world);
    let others: Vec<&str> = names.iter().map(String::as_str).filter(|name| *name != primary).collect();
    world.await_standbys(&others, SOON).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_resume_after_a_blackout_during_an_import() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, _) = two_members().await;
    let _import = across_checkpoint(&mut world, &primary, IMPORT).await;
    make_worms(&mut world, &primary, 8).await;
    let primary = blackout(&mut world).await;
    make_worms(&mut world, &primary, 1).await;
    assert_eq!(count(&mut world, &primary).await, 11);
    await_others(&world, &primary).await;
}

/// The WAL ends with a segment, so recovery waits for one that does not exist.
#[tokio::test(flavor = "multi_thread")]
async fn the_only_member_resumes_at_a_segment_boundary() {
    if !world::is_possible() {
        return;
    }
    let mut world = one_member().await;
    let _import = across_checkpoint(&mut world, "one", IMPORT).await;
    world.member("one").row("SELECT pg_switch_wal()").await.unwrap();
    blackout(&mut world).await;
    assert_eq!(count(&mut world, "one").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_standby_is_synchronous_and_takes_over() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    let _import = across_checkpoint(&mut world, &primary, IMPORT).await;
    let answer = world.member(&standby).authorized().restart(&RestartBody::default()).await;
    assert_eq!(answer.unwrap_or_else(|error| panic!("{error}\n{}", world.logs())).status, 200);
    // Only this reason resets the timer that leads to a restart, a rewind and a clone.
    world.await_reason(&standby, "standby_closed", SOON).await;
    let postmaster = world.member(&standby).postmaster();
    world.await_heir(&primary, &standby, SOON).await;
    assert!(world.member(&standby).connect().await.is_err());
    for path in ["/replica", "/read-only", "/sync", "/health"] {
        assert_eq!(world.member(&standby).probe(path).await, Some(503), "{path}");
    }
    let writer = super::under_load(&mut world, &primary, |world| world.member(&primary).power_off()).await;
    assert_eq!(world.await_primary(&[&primary], SOON).await, standby);
    assert_eq!(world.member(&standby).postmaster(), postmaster, "it was restarted\n{}", world.logs());
    nothing_lost(&mut world, writer, "closed standby").await;
}

/// Each vote needs the exact end of a closed standby's WAL.
#[tokio::test(flavor = "multi_thread")]
async fn closed_standbys_elect_the_one_with_all_commits() {
    if !world::is_possible() {
        return;
    }
    let mut world = three_members(["", "", ""]).await;
    world.configure("one", json!({"synchronous_mode": "quorum"})).await;
    let _import = across_checkpoint(&mut world, "one", IMPORT).await;
    for standby in ["two", "three"] {
        restart_closed(&mut world, standby).await;
    }
    wait_while!(!needs_votes(&world).await, SOON, "no quorum\n{}", world.logs());
    world.member("two").freeze_postgres();
    make_worms(&mut world, "one", 5).await;
    world.member("one").power_off();
    world.member("two").power_off();
    world.member("two").start();
    assert_eq!(world.await_primary(&["one"], SOON).await, "three");
    assert_eq!(count(&mut world, "three").await, 7);
    world.await_standbys(&["two"], SOON).await;
}

/// Their recovery never sleeps, and must be freed from the archive before they can vote.
#[tokio::test(flavor = "multi_thread")]
async fn an_archive_that_hangs_keeps_no_closed_standby_from_voting() {
    if !world::is_possible() {
        return;
    }
    let (mut world, standbys) = (three_members([""; 3]).await, ["two", "three"]);
    world.configure("one", json!({"synchronous_mode": "quorum"})).await;
    let _import = across_checkpoint(&mut world, "one", IMPORT).await;
    wait_while!(!needs_votes(&world).await, SOON, "no quorum\n{}", world.logs());
    let segment = ask(&mut world, "one", CURRENT_SEGMENT).await;
    // No election begins before the archive hangs.
    world.stop_zookeeper();
    world.members.iter_mut().for_each(world::MemberProcess::power_off);
    for name in standbys {
        world.member(name).start();
    }
    for name in standbys {
        wait_while!(world.member(name).why().await.is_none_or(|it| it.position.is_none()), SOON, "{}", world.logs());
    }
    nix::unistd::mkfifo(&world.archive().join(&segment), Mode::from_bits_truncate(0o644)).unwrap();
    for name in standbys {
        let postmaster = world.member(name).postmaster_of_processes()[0];
        let mut ran = Instant::now();
        wait_while!(
            {
                if Recovery::of(postmaster).unwrap().activity != Activity::Fetching {
                    ran = Instant::now();
                }
                ran.elapsed() < Duration::from_secs(1)
            },
            SOON,
            "the archive responds\n{}",
            world.logs()
        );
        // The next agent has never seen it sleep.
        world.member(name).kill_agent();
        world.member(name).start();
    }
    world.continue_zookeeper();
    let primary = world.await_primary(&["one"], 3 * SOON).await;
    assert_eq!(count(&mut world, &primary).await, 2);
}

/// A prepared transaction outlives each primary, and closes the former one when it rejoins.
#[tokio::test(flavor = "multi_thread")]
async fn a_prepared_import_prevents_no_failover_or_switchover() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members_with(|config| {
        config.replace("[postgres.parameters]", "[postgres.parameters]\nmax_prepared_transactions = \"2\"")
    })
    .await;
    across_checkpoint(&mut world, &first, &format!("{IMPORT}; PREPARE TRANSACTION 'import'")).await;
    let writer = Writer::begin(&world);
    for (lost, successor) in [(&first, &second), (&second, &first)] {
        world.member(lost).power_off();
        assert_eq!(world.await_primary(&[lost], SOON).await, *successor);
        world.member(lost).start();
        world.await_reason(lost, "standby_closed", SOON).await;
        world.await_heir(successor, lost, SOON).await;
    }
    let body = SwitchoverBody {
        leader: Some(first.as_str().try_into().unwrap()),
        candidate: Some(second.as_str().try_into().unwrap()),
        ..SwitchoverBody::default()
    };
    let answer = world.member(&first).authorized().switchover(&body).await;
    assert_eq!(answer.unwrap_or_else(|error| panic!("{error}\n{}", world.logs())).status, 200);
    assert_eq!(world.await_primary(&[&first], SOON).await, second);
    nothing_lost(&mut world, writer, "prepared import").await;

    let before = count(&mut world, &second).await;
    world.member(&second).connect().await.unwrap().batch_execute("COMMIT PREPARED 'import'").await.unwrap();
    await_answer(&mut world, &first, "SELECT count(*)::text FROM worms", &(before + 100).to_string()).await;
}

/// Without a primary, no WAL releases the lock.
#[tokio::test(flavor = "multi_thread")]
async fn a_lock_on_a_catalog_prevents_no_promotion() {
    if !world::is_possible() {
        return;
    }
    let (mut world, mut primary, _) = two_members().await;
    for (rows, catalog, is_blackout) in [(1, "pg_authid", true), (2, "pg_proc", true), (3, "pg_class", false)] {
        let locker = world.member(&primary).connect().await.unwrap();
        let writer = world.member(&primary).connect().await.unwrap();
        make_worms(&mut world, &primary, 0).await;
        // A prepared statement needs no catalog. Its commit follows the lock in the WAL.
        let insert = writer.prepare("INSERT INTO worms DEFAULT VALUES").await.unwrap();
        writer.batch_execute("BEGIN").await.unwrap();
        writer.execute(&insert, &[]).await.unwrap();
        locker.batch_execute(&format!("BEGIN; LOCK TABLE {catalog} IN ACCESS EXCLUSIVE MODE")).await.unwrap();
        writer.batch_execute("COMMIT").await.unwrap();
        let lost = primary.clone();
        if is_blackout {
            primary = blackout(&mut world).await;
        } else {
            world.member(&lost).power_off();
            primary = world.await_primary(&[&lost], SOON).await;
            world.member(&lost).start();
        }
        assert_eq!(count(&mut world, &primary).await, rows, "{catalog}");
        await_others(&world, &primary).await;
        world.await_sync(SOON).await;
    }
}
