//! The timeouts that detect a lost member apply to members only.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pgha_core::wire::rest::SwitchoverBody;
use serde_json::json;

use super::topology::await_answer;
use super::{SOON, two_members};
use crate::world;

const TIMEOUTS: &str = "SELECT concat_ws(' ', current_setting('tcp_user_timeout'), current_setting('wal_sender_timeout'), \
                        current_setting('wal_receiver_timeout'))";
const STOCK: &str = "0 1min 1min";
const SENDERS: &str = "SELECT count(*)::text FROM pg_stat_replication";

#[tokio::test(flavor = "multi_thread")]
async fn only_members_get_the_short_replication_timeouts() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    await_answer(&mut world, &primary, TIMEOUTS, STOCK).await;
    await_answer(&mut world, &standby, TIMEOUTS, "0 1min 5s").await;

    // `SOON` is half of the stock timeout.
    let client = world.member(&standby).connect().await.unwrap();
    let receiver = Pid::from_raw(client.query_one("SELECT pid FROM pg_stat_wal_receiver", &[]).await.unwrap().get(0));
    kill(receiver, Signal::SIGSTOP).unwrap();
    await_answer(&mut world, &primary, SENDERS, "0").await;
    kill(receiver, Signal::SIGCONT).unwrap();
    await_answer(&mut world, &primary, "SELECT min(sync_state) FROM pg_stat_replication", "sync").await;
    assert_eq!(world.await_sync(SOON).await, standby);

    // Subscriptions run on the primary, and have its `wal_receiver_timeout`.
    world.await_heir(&primary, &standby, SOON).await;
    let body = SwitchoverBody {
        leader: Some(primary.as_str().try_into().unwrap()),
        candidate: None,
        scheduled_at: None,
        force: false,
    };
    world.member(&primary).authorized().switchover(&body).await.unwrap();
    world.await_standbys(&[&primary], SOON).await;
    let (primary, standby) = (standby, primary);
    await_answer(&mut world, &primary, TIMEOUTS, STOCK).await;
    await_answer(&mut world, &standby, TIMEOUTS, "0 1min 5s").await;

    let parameters = json!({"wal_sender_timeout": "20s", "wal_receiver_timeout": "25s"});
    world.configure(&primary, json!({"postgresql": {"parameters": parameters}})).await;
    await_answer(&mut world, &standby, TIMEOUTS, "0 20s 25s").await;
    let has_option =
        "SELECT (conninfo LIKE '%wal_sender_timeout%')::text FROM pg_stat_wal_receiver WHERE status = 'streaming'";
    await_answer(&mut world, &standby, has_option, "false").await;
}
