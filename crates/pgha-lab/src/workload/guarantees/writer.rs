//! Autocommit writers that are interrupted while their commit waits for the standby.

use std::{
    convert::Infallible,
    future::pending,
    time::{Duration, Instant},
};

use tokio::time::sleep;
use tokio_postgres::NoTls;

use super::{
    client::Client,
    history::{Commit, TIMELINE, Timeline},
};
use crate::{Result, sql::Connected};

/// A driver's query timeout.
const CANCEL_AFTER: Duration = Duration::from_millis(500);
/// Early enough for readers to see the row before a failover.
const TERMINATE_AFTER: Duration = Duration::from_millis(200);

/// Like JDBC after a query timeout, it sends a cancel request and then believes the server's answer.
pub(super) async fn canceled(client: &Client) -> Result<Infallible> {
    let session = client.connect().await?;
    let token = session.client.cancel_token();
    loop {
        let cancel = async {
            client.history().cancels += 1;
            token.cancel_query(NoTls).await.map_err(|error| client.settings.server.failed(&error))
        };
        insert(client, &session, CANCEL_AFTER, cancel).await?;
    }
}

/// A second session terminates it, as an operator does with a statement that hangs.
pub(super) async fn terminated(client: &Client) -> Result<Infallible> {
    let (session, operator) = (client.connect().await?, client.connect().await?);
    let pid = client.ask(&session, "select pg_backend_pid()").await?.pop().unwrap_or_default();
    // The two sessions may have reached different servers, where the number is another process's.
    let statement = format!(
        "select pg_terminate_backend(pid)::int from pg_stat_activity where pid = {pid} and datname = current_database()"
    );
    loop {
        let terminate = async {
            client.history().terminations += 1;
            client.ask(&operator, &statement).await.map(drop)
        };
        insert(client, &session, TERMINATE_AFTER, terminate).await?;
    }
}

/// Inserts a row, and runs `interrupt` if that takes longer than `limit`.
async fn insert(
    client: &Client,
    session: &Connected,
    limit: Duration,
    interrupt: impl Future<Output = Result<()>>,
) -> Result<()> {
    let row = client.history().next_row();
    let statement = format!("insert into pgha_workload values ('{}', 0, {row}) returning {TIMELINE}", client.run);
    let overdue = async {
        sleep(limit * client.slowness).await;
        interrupt.await?;
        pending().await
    };
    let mut answer = tokio::select! {
        biased;
        answer = client.ask(session, &statement) => answer?,
        failed = overdue => return failed,
    };
    let commit = answer.pop().map(|timeline| Commit { timeline: Timeline(timeline), acknowledged: Instant::now() });
    client.history().commits.extend(commit.map(|commit| (row, commit)));
    client.pause().await;
    Ok(())
}
