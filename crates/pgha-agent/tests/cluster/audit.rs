//! The cluster records who has requested a change.

use pgha_client::operator::{self, OperatorRequest};
use pgha_core::wire::rest::SwitchoverBody;
use serde_json::json;

use super::{SOON, two_members};
use crate::world::{self, World};

async fn recorded(world: &mut World, name: &str) -> Vec<OperatorRequest> {
    world.member(name).authorized().requests().await.unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_are_recorded_with_their_operator_and_outlive_their_agent() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    world.await_heir(&primary, &standby, SOON).await;
    let agent = world.member(&primary).authorized();
    let patch = json!({"postgresql": {"parameters": {"work_mem": "9MB", "app.key": "needle"}}});
    agent.patch_config(patch.as_object().unwrap()).await.unwrap();
    agent
        .patch_config(json!({"postgresql": {"parameters": {"work_mem": "much"}}}).as_object().unwrap())
        .await
        .unwrap_err();
    agent.record_command("pgha-install restore\n\u{1b}[2J").await.unwrap();
    let scheduled_at = Some("2999-01-01T00:00:00+00:00".to_owned());
    agent.switchover(&SwitchoverBody { scheduled_at, ..SwitchoverBody::default() }).await.unwrap();
    agent.cancel_switchover().await.unwrap();
    agent.switchover(&SwitchoverBody::default()).await.unwrap();

    let expected = [
        ("set postgresql.parameters.work_mem=9MB postgresql.parameters.app.key=(hidden)", 200),
        ("run command=pgha-install restore??[2J", 200),
        ("switchover scheduled_at=2999-01-01T00:00:00+00:00", 202),
        ("cancel switchover", 200),
        ("switchover", 200),
    ]
    .map(|(action, status)| (action.to_owned(), Some(status)));
    let summary = |all: Vec<OperatorRequest>| all.into_iter().map(|it| (it.action, it.status)).collect::<Vec<_>>();
    wait_while!(
        !summary(recorded(&mut world, &standby).await).ends_with(&expected),
        SOON,
        "{:?}",
        recorded(&mut world, &standby).await
    );
    assert!(world.member(&primary).log().contains(&format!("{} requests: switchover", operator::login())));

    world.member(&primary).power_off();
    let last = recorded(&mut world, &standby).await.pop().unwrap();
    assert_eq!((last.operator, last.member, last.address.as_str()), (Some(operator::login()), primary, "127.0.0.1"));
}
