//! A member that starts while it cannot learn who the leader is.

use super::{SOON, count, make_worms, try_count, two_members};
use crate::world;

/// It has rows that nobody received, and the archive has the timeline of the next primary, which begins before them. Postgres would replay
/// both, one after the other: "crash recovery starts in timeline 1 and has target timeline 2".
#[tokio::test(flavor = "multi_thread")]
async fn a_former_primary_keeps_to_its_own_timeline_until_it_knows_the_leader() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    // The other has these rows: their commits wait for it.
    make_worms(&mut world, &first, 5).await;
    world.configure(&first, serde_json::json!({"synchronous_mode": false})).await;
    world.await_async(&first, SOON).await;
    world.member(&second).power_off();
    make_worms(&mut world, &first, 7).await;
    world.member(&first).power_off();

    world.member(&second).start();
    assert_eq!(world.await_primary(&[&first], SOON).await, second);
    make_worms(&mut world, &second, 100).await;
    let client = world.member(&second).connect().await.unwrap();
    let segment: String = client.query_one("SELECT pg_walfile_name(pg_switch_wal())", &[]).await.unwrap().get(0);
    wait_while!(!world.archive().join(&segment).exists(), SOON, "{segment} is not archived\n{}", world.logs());

    world.stop_zookeeper();
    world.member(&first).start();
    wait_while!(world.member(&first).connect().await.is_err(), SOON, "{first} does not serve\n{}", world.logs());
    assert_eq!(count(&mut world, &first).await, 12, "{}", world.logs());
    let log = std::fs::read_to_string(world.member(&first).dir.join("state/postgres.log")).unwrap();
    assert!(!log.contains("has target timeline"), "{log}");
    world.continue_zookeeper();
    let primary = world.await_primary(&[], SOON).await;
    assert_eq!(primary, second, "{}", world.logs());
    // Before the rewind, PostgreSQL reports `streaming` for an attempt that then fails.
    wait_while!(try_count(&mut world, &first).await.ok() != Some(105), SOON, "{first} lacks rows\n{}", world.logs());
    world.await_standbys(&[&first], SOON).await;
}
