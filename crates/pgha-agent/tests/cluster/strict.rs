//! Strict mode, the default with three members: no commit is acknowledged by one host alone.

use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use pgha_core::wire::rest::SwitchoverBody;

use super::{SOON, count, make_worms};
use crate::topology::{ask, await_answer, three_members};
use crate::world::{self, World};

const INSERT: &str = "INSERT INTO worms DEFAULT VALUES";

/// Far longer than an agent takes to stop waiting for a lost standby without strict mode.
const HANGS: Duration = Duration::from_secs(3);

/// The primary `one`, its synchronous standby, and the third member.
async fn cluster() -> (World, &'static str, &'static str) {
    let mut world = three_members(["[bootstrap]\nsynchronous_mode_strict = true"; 3]).await;
    let (sync, third) = if world.await_sync(SOON).await == "two" { ("two", "three") } else { ("three", "two") };
    world.await_heir("one", sync, SOON).await;
    make_worms(&mut world, "one", 1).await;
    await_answer(&mut world, third, "SELECT count(*)::text FROM worms", "1").await;
    (world, sync, third)
}

/// Sends a commit, and checks that it hangs. Returns its task.
async fn hanging_commit(world: &mut World, primary: &str) -> tokio::task::JoinHandle<()> {
    let client = world.member(primary).connect().await.unwrap();
    let commit = tokio::spawn(async move { client.batch_execute(INSERT).await.unwrap() });
    tokio::time::sleep(HANGS).await;
    assert!(!commit.is_finished(), "{primary} has acknowledged a commit alone\n{}", world.logs());
    commit
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_wait_without_standbys_until_an_operator_decides() {
    if !world::is_possible() {
        return;
    }
    let (mut world, sync, third) = cluster().await;
    world.await_reason("one", "leading", SOON).await;
    let agent = world.member("one").authorized();
    assert_eq!(agent.continue_alone().await.unwrap_err().status(), Some(412));
    assert_eq!(world.member(sync).authorized().continue_alone().await.unwrap_err().status(), Some(503));
    world.member(third).stop();
    world.member(sync).stop();
    let commit = hanging_commit(&mut world, "one").await;
    world.await_reason("one", "commits_wait", SOON).await;
    agent.continue_alone().await.unwrap();
    tokio::time::timeout(SOON, commit).await.unwrap().unwrap();
    world.await_reason("one", "leading_alone", SOON).await;

    world.member(third).start();
    world.await_heir("one", third, SOON).await;
    world.member(third).stop();
    let commit = hanging_commit(&mut world, "one").await;
    world.member(sync).start();
    tokio::time::timeout(SOON, commit).await.unwrap().unwrap();
}

/// Commits on `new` from the moment that it can, and checks that a standby has each commit when it is acknowledged.
async fn first_commits_are_on_two_hosts(world: &mut World, new: &str) {
    let (client, begun) = (world.member(new).connect().await.unwrap(), Instant::now());
    let insert = format!("{INSERT} RETURNING pg_current_wal_insert_lsn()::text");
    let confirmed = "SELECT EXISTS (SELECT FROM pg_stat_replication WHERE flush_lsn > $1::text::pg_lsn)";
    let mut commits = 0;
    while commits < 20 {
        let sent = Instant::now();
        let row = tokio::time::timeout(SOON, client.query_one(&insert, &[])).await;
        let Ok(row) = row.unwrap_or_else(|_| panic!("the commit hangs\n{}", world.logs())) else {
            assert!(begun.elapsed() < SOON, "{new} is not promoted\n{}", world.logs());
            tokio::time::sleep(Duration::from_millis(2)).await;
            continue;
        };
        if commits == 0 {
            eprintln!("the first commit on {new} waited for {:?}", sent.elapsed());
        }
        let is_confirmed: bool = client.query_one(confirmed, &[&row.get::<_, String>(0)]).await.unwrap().get(0);
        assert!(is_confirmed, "{new} has acknowledged a commit alone\n{}", world.logs());
        commits += 1;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_commits_after_a_switchover_and_a_failover_are_on_two_hosts() {
    if !world::is_possible() {
        return;
    }
    let (mut world, sync, _) = cluster().await;
    let agent = world.member("one").authorized();
    let body = SwitchoverBody::parse(format!(r#"{{"leader":"one","candidate":"{sync}"}}"#).as_bytes()).unwrap();
    let (answer, ()) = tokio::join!(agent.switchover(&body), first_commits_are_on_two_hosts(&mut world, sync));
    answer.unwrap();

    let others: Vec<&str> = ["one", "two", "three"].into_iter().filter(|name| *name != sync).collect();
    world.await_standbys(&others, SOON).await;
    let next = world.await_sync(SOON).await;
    world.await_heir(sync, &next, SOON).await;
    for name in others {
        await_answer(&mut world, name, "SELECT count(*)::text FROM worms", "21").await;
    }
    world.member(sync).power_off();
    first_commits_are_on_two_hosts(&mut world, &next).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_is_ahead_of_the_synchronous_one_needs_no_rewind() {
    if !world::is_possible() {
        return;
    }
    let (mut world, sync, third) = cluster().await;
    let client = world.member("one").connect().await.unwrap();
    let sender = format!("SELECT pid::text FROM pg_stat_replication WHERE application_name LIKE '{sync}~%'");
    let sender = nix::unistd::Pid::from_raw(ask(&mut world, "one", &sender).await.parse().unwrap());
    // The agent must not replace the synchronous standby in the instant before the power loss.
    world.member("one").freeze_agent();
    kill(sender, Signal::SIGSTOP).unwrap();
    client.batch_execute(&format!("BEGIN; SET LOCAL synchronous_commit = local; {INSERT}; COMMIT")).await.unwrap();
    await_answer(&mut world, third, "SELECT count(*)::text FROM worms", "2").await;
    assert_eq!(count(&mut world, sync).await, 1);
    let postmaster = world.member(third).postmaster();
    world.member("one").power_off();
    first_commits_are_on_two_hosts(&mut world, sync).await;
    assert_eq!(count(&mut world, sync).await, 22, "{}", world.logs());
    assert_eq!(world.member(third).postmaster(), postmaster, "{third} was restarted\n{}", world.logs());
}
