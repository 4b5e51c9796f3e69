//! PostgreSQL restarts in failsafe mode. The primary's commits wait until its synchronous standby streams again.

use std::time::Duration;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

use super::{SOON, allow_failsafe, make_worms, two_members, two_members_with};
use crate::misconfiguration::await_finding;
use crate::topology::{ask, await_answer};
use crate::world::{self, World, free_port};

/// With a lease that outlasts a restart of the standby.
pub(super) async fn failsafe_cluster() -> (World, String, String) {
    let lengthen = |config: &str| config.replace("[timing]", "[timing]\nfailover_delay = '10s'");
    let (mut world, primary, standby) = two_members_with(lengthen).await;
    allow_failsafe(&mut world, &primary, &standby).await;
    make_worms(&mut world, &primary, 1).await;
    (world, primary, standby)
}

pub(super) async fn await_promise(world: &mut World, standby: &str) {
    wait_while!(
        world.member(standby).why().await.is_none_or(|why| why.promised.is_none()),
        SOON,
        "no failsafe promise\n{}",
        world.logs()
    );
}

/// Makes a member reach ZooKeeper only until the returned task is aborted.
async fn relay_zookeeper(world: &mut World, name: &str) -> JoinHandle<()> {
    let (zookeeper, address) = (world.zookeeper_address(), format!("127.0.0.1:{}", free_port()));
    let listener = TcpListener::bind(&address).await.unwrap();
    world.member(name).edit(|config| config.replace(&zookeeper, &address));
    tokio::spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((mut client, _)) = listener.accept().await {
            let zookeeper = zookeeper.clone();
            connections
                .spawn(async move { copy_bidirectional(&mut client, &mut TcpStream::connect(zookeeper).await?).await });
        }
    })
}

fn redirections(world: &mut World, standby: &str) -> usize {
    world.member(standby).log().matches("running an action action=Follow(Some(").count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_starts_before_its_first_promise_is_redirected_once() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = failsafe_cluster().await;
    let before = redirections(&mut world, &standby);
    // It must not request a promise yet.
    world.member(&primary).freeze_agent();
    // An agent that has just read the leader's znode would start PostgreSQL with that upstream.
    let outages = |world: &mut World| world.member(&standby).log().matches("not connected to ZooKeeper").count();
    let earlier = outages(&mut world);
    world.stop_zookeeper();
    wait_while!(outages(&mut world) == earlier, SOON, "{standby} still reads ZooKeeper\n{}", world.logs());
    world.member(&standby).kill_postmaster();
    await_answer(&mut world, &standby, "SHOW primary_conninfo", "").await;
    world.member(&primary).thaw_agent();
    make_worms(&mut world, &primary, 1).await;
    // A standby that does not recognize its upstream repeats the action after each heartbeat.
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(redirections(&mut world, &standby) - before, 1, "{}", world.logs());
    world.continue_zookeeper();
}

/// The new agent has never read the primary's znode.
#[tokio::test(flavor = "multi_thread")]
async fn a_standby_whose_agent_restarts_too_learns_the_address_from_the_failsafe_request() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = failsafe_cluster().await;
    world.stop_zookeeper();
    await_promise(&mut world, &standby).await;
    world.member(&standby).kill_agent();
    world.member(&standby).kill_postmaster();
    world.member(&standby).start();
    make_worms(&mut world, &primary, 1).await;
    world.continue_zookeeper();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_reaches_zookeeper_streams_from_a_primary_that_does_not() {
    if !world::is_possible() {
        return;
    }
    let mut world = World::new();
    world.add("one");
    world.add("two");
    let relay = relay_zookeeper(&mut world, "one").await;
    world.member("one").start();
    world.await_primary(&[], SOON).await;
    world.member("two").start();
    world.await_heir("one", "two", SOON).await;
    allow_failsafe(&mut world, "one", "two").await;
    relay.abort();
    await_promise(&mut world, "two").await;
    world.member("two").kill_postmaster();
    make_worms(&mut world, "one", 1).await;
    wait_while!(
        world.member("two").client().cluster().await.unwrap().members.len() > 1,
        SOON,
        "the primary's znode has not expired\n{}",
        world.logs()
    );
    world.member("two").kill_postmaster();
    make_worms(&mut world, "one", 1).await;
}

/// With the higher value, the standby would pause its replay until ZooKeeper is back.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_restarts_without_the_raise_that_its_standby_lacks() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    allow_failsafe(&mut world, &primary, &standby).await;
    world.configure(&primary, serde_json::json!({"postgresql": {"parameters": {"max_worker_processes": 12}}})).await;
    await_finding(&mut world, &primary, "held_back").await;
    world.stop_zookeeper();
    await_promise(&mut world, &standby).await;
    let started = ask(&mut world, &primary, "SELECT pg_postmaster_start_time()::text").await;
    world.member(&primary).kill_postmaster();
    let has_restarted = format!("SELECT (pg_postmaster_start_time() > '{started}')::text");
    await_answer(&mut world, &primary, &has_restarted, "true").await;
    assert_eq!(ask(&mut world, &primary, "SHOW max_worker_processes").await, "8", "{}", world.logs());
    await_finding(&mut world, &primary, "held_back").await;
    world.continue_zookeeper();
}
