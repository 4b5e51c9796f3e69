//! `restore --copy`: a dropped table comes back from the copy, and the cluster keeps its later commits.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use pgha_lab::quote;

use super::data::{LIMIT, now};
use super::installer::expect;
use super::repository::take_backup;
use crate::site::Site;

pub(crate) fn dropped_table(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    take_backup(cluster)?;
    let application = cluster.application(&site.secrets())?;
    let ask = |statements: &str| application.query(statements, Duration::from_secs(10));
    ask("CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id")?;
    let then = now(cluster)?;
    ask("DROP TABLE orders")?;
    ask("CREATE TABLE later AS SELECT generate_series(1, 7) AS id")?;
    let before = cluster.await_complete(LIMIT)?;
    let host = cluster.host(&before.other)?;

    let options = ["--time", &then, "--copy", host.name()];
    let output = expect(site, &options, 0, &["Last replayed commit", "--remove-copy"])?;
    let psql = output.lines().find_map(|line| line.split_once("To read it, run there")).context("no psql command")?.1;
    let settings = "SELECT current_setting('transaction_read_only'), current_setting('archive_mode'), current_setting('listen_addresses')";
    let settings = host.run(&format!("{psql} -XAt --command={}", quote(settings)))?;
    ensure!(settings.trim() == "on|off|", "the copy is not isolated: {settings}");
    let table = ["--time", &then, "--database", "app", "--table", "public.orders", "--replace", "--yes"];
    expect(site, &table, 0, &["it is created again", "the copy is kept"])?;
    let rows = ask("SELECT count(*)::text FROM orders; SELECT count(*)::text FROM later")?;
    ensure!(rows == ["1000", "7"].map(|count| [Some(count.to_owned())]), "{rows:?}");

    expect(site, &options, 0, &["using the copy on"])?;
    expect(site, &["--latest", "--copy", host.name()], 1, &["has a copy for"])?;
    let listed = format!("{} has a side copy", host.name());
    let status = site.status()?.text;
    ensure!(status.contains(&listed), "{status}");
    expect(site, &["--remove-copy"], 0, &["1 change made"])?;
    ensure!(!host.exec(&format!("{psql} --command='SELECT 1'"))?.success(), "the copy is still running");
    let status = site.status()?.text;
    ensure!(!status.contains(&listed), "{status}");
    ensure!(cluster.await_complete(LIMIT)?.primary == before.primary, "the primary has changed");
    Ok(format!("as it was at {then}, by way of {}", host.name()))
}

/// A copy that a failed section has left would make the next ones fail.
pub(crate) fn remove(site: &Site<'_>) -> Result<()> {
    expect(site, &["--remove-copy"], 0, &[]).map(drop)
}
