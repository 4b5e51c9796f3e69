//! `ZooKeeper` loses the records of a cluster while its primary is down.

use pgha_core::types::name::NodeName;
use pgha_core::wire::rest::SwitchoverBody;
use zookeeper_client::{Client, Error};

use super::{SOON, count, make_worms, two_members};
use crate::world::{self, World};

/// Deletes all that is known of the cluster in one transaction. A running agent would otherwise report the loss, and announce
/// itself again, while parts of the tree are still to be deleted.
pub(super) async fn forget(world: &World) {
    let zookeeper = Client::connect(&world.zookeeper_address()).await.unwrap();
    loop {
        let (mut unlisted, mut parents_first) = (vec!["/service/test".to_owned()], Vec::new());
        while let Some(path) = unlisted.pop() {
            match zookeeper.list_children(&path).await {
                Ok(children) => unlisted.extend(children.iter().map(|child| format!("{path}/{child}"))),
                Err(Error::NoNode) => continue,
                Err(error) => panic!("{path}: {error}"),
            }
            parents_first.push(path);
        }
        let mut transaction = zookeeper.new_multi_writer();
        for path in parents_first.iter().rev() {
            transaction.add_delete(path, None).unwrap();
        }
        match transaction.commit().await.map_err(Error::from) {
            Ok(_) => return,
            // The tree has changed since it was listed.
            Err(Error::NoNode | Error::NotEmpty) => {}
            Err(error) => panic!("{error}"),
        }
    }
}

/// The one before it lacks what was committed since, and says so; an operator can choose it all the same.
#[tokio::test(flavor = "multi_thread")]
async fn where_all_records_are_lost_only_the_last_primary_leads_again_by_itself() {
    if !world::is_possible() {
        return;
    }
    let (mut world, first, second) = two_members().await;
    make_worms(&mut world, &first, 5).await;
    world.member(&first).power_off();
    assert_eq!(world.await_primary(&[&first], SOON).await, second);
    make_worms(&mut world, &second, 5).await;
    world.member(&second).power_off();
    forget(&world).await;
    world.member(&first).start();
    world.await_reason(&first, "records_lost", SOON).await;
    let why = world.member(&first).why().await.unwrap();
    assert!(why.reason.contains(&format!("waiting for {second}, ")), "{}", why.reason);
    world.member(&second).start();
    assert_eq!(world.await_primary(&[&first], SOON).await, second);
    world.await_standbys(&[&first], SOON).await;
    assert_eq!(world.await_sync(SOON).await, first);
    assert_eq!(count(&mut world, &first).await, 10);

    world.member(&second).power_off();
    forget(&world).await;
    world.await_reason(&first, "records_lost", SOON).await;
    // An operator chooses among the members that have announced themselves.
    wait_while!(
        world.member(&first).authorized().cluster().await.unwrap().members.is_empty(),
        SOON,
        "{first} is not there\n{}",
        world.logs()
    );
    let candidate = Some(NodeName::try_from(first.as_str()).unwrap());
    let body = SwitchoverBody { leader: None, candidate, scheduled_at: None, force: false };
    world.member(&first).authorized().failover(&body).await.unwrap_or_else(|error| panic!("{error}\n{}", world.logs()));
    assert_eq!(world.await_primary(&[&second], SOON).await, first);
    world.member(&second).start();
    world.await_standbys(&[&second], SOON).await;
    assert_eq!(count(&mut world, &second).await, 10);
}
