//! Which standbys get new readers.

use std::time::{Duration, Instant};

use super::topology::await_answer;
use super::{SOON, make_worms, two_members};
use crate::world::{self, World};

const CHECK: &str = "/replica?max_staleness=3s&max_isolation=3s";

async fn await_check(world: &mut World, standby: &str, path: &str, status: u16) {
    wait_while!(
        world.member(standby).probe(path).await != Some(status),
        SOON,
        "{path} does not return {status}\n{}",
        world.logs()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_gets_readers_only_within_the_lag_bound() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    make_worms(&mut world, &primary, 1).await;
    await_answer(&mut world, &standby, "SELECT count(*)::text FROM worms", "1").await;
    let client = world.member(&standby).connect().await.unwrap();
    client.batch_execute("ALTER SYSTEM SET recovery_min_apply_delay = '8s'").await.unwrap();
    client.batch_execute("SELECT pg_reload_conf()").await.unwrap();
    await_check(&mut world, &standby, CHECK, 200).await;
    // Idle for longer than the bound.
    let begun = Instant::now();
    while begun.elapsed() < Duration::from_secs(4) {
        assert_eq!(world.member(&standby).probe(CHECK).await, Some(200));
        tokio::time::sleep(Duration::from_millis(200)).await;
    }

    make_worms(&mut world, &primary, 1).await;
    await_check(&mut world, &standby, CHECK, 503).await;
    assert_eq!(world.member(&standby).probe("/replica").await, Some(200));
    await_check(&mut world, &standby, CHECK, 200).await;
    let rows: i64 = client.query_one("SELECT count(*) FROM worms", &[]).await.unwrap().get(0);
    assert_eq!(rows, 2);
}
