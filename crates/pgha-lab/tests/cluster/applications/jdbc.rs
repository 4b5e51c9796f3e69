//! The JDBC driver's query timeout, which sends a cancel request over a second connection.

use anyhow::{Result, anyhow, ensure};
use pgha_lab::faults::CONVERGED;

use super::{
    client::{Client, WRITE, java},
    guide, replay,
};
use crate::site::Site;

pub(crate) fn query_timeout(site: &Site<'_>) -> Result<String> {
    site.cluster()?.await_complete(CONVERGED)?;
    let client = Client::of(site)?;
    for port in [5432, 5433] {
        let results = client.host.run(&java("query-timeout", port, "app")?)?;
        ensure!(results.lines().all(|line| line.starts_with("57014 ")), "on port {port}:\n{results}");
        guide::explained(&results)?;
    }
    Ok("canceled on both ports".to_owned())
}

pub(crate) fn canceled_commit(site: &Site<'_>) -> Result<String> {
    let (cluster, client) = (site.cluster()?, Client::of(site)?);
    let members = cluster.await_complete(CONVERGED)?;
    client.sql(WRITE, "CREATE TABLE canceled (id int)")?;
    for standby in [&members.sync, &members.other] {
        replay::pause(&client, standby)?;
    }
    let command = format!("timeout 60 {}", java("canceled-commit", 5432, "app")?);
    let result = std::thread::scope(|scope| {
        let driver = scope.spawn(|| client.host.run(&command));
        // The driver's timeout of 2 s has long passed.
        let waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query_start < now() - interval '4 s'";
        while !driver.is_finished() && client.sql(WRITE, waiting)? == "0" {
            std::thread::sleep(std::time::Duration::from_millis(200));
        }
        let (is_waiting, visible) = (!driver.is_finished(), client.sql(WRITE, "TABLE canceled")?);
        replay::resume(site)?;
        let result = driver.join().map_err(|_| anyhow!("the driver's thread has panicked"))??;
        ensure!(is_waiting && visible.is_empty(), "the cancel has ended the wait: {result}");
        Ok(result)
    })?;
    ensure!(result.trim() == "1 row, null", "{result}");
    ensure!(client.sql(WRITE, "TABLE canceled")? == "1", "the row is not committed on the primary");
    Ok("the commit waited, and succeeded without a warning".to_owned())
}
