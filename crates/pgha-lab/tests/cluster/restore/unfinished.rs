//! A restore to just before `DROP DATABASE`, with a prepared transaction open.

use anyhow::{Result, ensure};
use pgha_lab::sql::Server;

use super::data::{LIMIT, await_writable, now};
use super::installer::expect;
use super::repository::{await_backup_after_restore, take_backup};
use crate::site::Site;

pub(crate) fn dropped_database(site: &Site<'_>) -> Result<String> {
    site.extend("[postgres.parameters]\nmax_prepared_transactions = 2")?;
    site.converge()?;
    let cluster = &site.cluster()?;
    cluster.await_complete(LIMIT)?;
    await_writable(cluster)?;
    cluster.write("CREATE DATABASE ledger")?;
    take_backup(cluster)?;
    let ledger = Server { database: "ledger".to_owned(), ..cluster.balancer.clone() };
    ledger.query("CREATE TABLE entries AS SELECT generate_series(1, 1000)", LIMIT)?;
    cluster.write("BEGIN; CREATE TABLE undecided (); PREPARE TRANSACTION 'transfer'")?;
    let then = now(cluster)?;
    cluster.write("DROP DATABASE ledger")?;
    cluster.write("ROLLBACK PREPARED 'transfer'")?;

    expect(site, &["--yes", "--time", &then], 0, &["'transfer' in database postgres", "ROLLBACK PREPARED"])?;
    cluster.await_complete(LIMIT)?;
    await_backup_after_restore(cluster)?;
    cluster.write("ROLLBACK PREPARED 'transfer'")?;
    let rows = ledger.query("SELECT count(*) FROM entries", LIMIT)?;
    ensure!(rows == [[Some("1000".to_owned())]], "{rows:?}");
    cluster.write("DROP DATABASE ledger")?;
    Ok(format!("the database is back as it was at {then}"))
}
