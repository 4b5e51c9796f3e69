//! Logical subscriptions into the cluster.

use super::misconfiguration::await_finding;
use super::{SOON, two_members};
use crate::world;

const CODE: &str = "subscription_asynchronous";

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_that_does_not_wait_for_a_standby_is_reported() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, _) = two_members().await;
    let session = world.member(&primary).connect().await.unwrap();
    // The finding does not depend on the publisher, so its socket directory does not exist.
    let publisher = world.member(&primary).dir.join("publisher");
    let create = format!(
        "CREATE SUBSCRIPTION imports CONNECTION 'host={}' PUBLICATION shop WITH (connect = false);
         ALTER SUBSCRIPTION imports ENABLE",
        publisher.display()
    );
    session.batch_execute(&create).await.unwrap();
    let text = await_finding(&mut world, &primary, CODE).await;
    assert!(text.contains("subscription imports in database postgres"), "{text}");

    session.batch_execute("ALTER SUBSCRIPTION imports SET (synchronous_commit = on)").await.unwrap();
    wait_while!(
        world.member(&primary).why().await.is_none_or(|why| why.findings.iter().any(|it| it.code == CODE)),
        SOON,
        "the finding does not clear\n{}",
        world.logs()
    );
}
