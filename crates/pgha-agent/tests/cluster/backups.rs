//! What a standby's agent does for a backup.

use super::topology::await_answer;
use super::{SOON, two_members};
use crate::world;

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_gets_the_restartpoint_that_it_requested_too_early() {
    if !world::is_possible() {
        return;
    }
    let (mut world, primary, standby) = two_members().await;
    let backup = world.member(&standby).connect().await.unwrap();
    backup.batch_execute("SET application_name = 'pgBackRest [backup]'; CHECKPOINT").await.unwrap();

    let client = world.member(&primary).connect().await.unwrap();
    client.batch_execute("CHECKPOINT").await.unwrap();
    let row = client.query_one("SELECT checkpoint_lsn::text FROM pg_control_checkpoint()", &[]).await.unwrap();
    let lsn: String = row.get(0);
    await_answer(&mut world, &standby, &format!("SELECT (pg_last_wal_replay_lsn() > '{lsn}')::text"), "true").await;

    let lags = format!("SELECT checkpoint_lsn < '{lsn}' FROM pg_control_checkpoint()");
    wait_while!(
        backup.query_one(lags.as_str(), &[]).await.unwrap().get::<_, bool>(0),
        SOON,
        "no restartpoint at {lsn}\n{}",
        world.logs()
    );
}
