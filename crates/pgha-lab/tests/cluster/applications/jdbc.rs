//! The JDBC driver's query timeout, which sends a cancel request over a second connection.

use anyhow::{Result, ensure};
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
    let result = client.host.run(&format!("timeout 60 {}", java("canceled-commit", 5432, "app")?))?;
    replay::resume(site)?;
    let warning = guide::explained(&result)?;
    ensure!(result.starts_with("1 row") && warning.contains("synchronous replication"), "{result}");
    ensure!(client.sql(WRITE, "TABLE canceled")? == "1", "the row is not committed on the primary");
    Ok(warning.to_owned())
}
