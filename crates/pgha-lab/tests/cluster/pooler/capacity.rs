//! How many clients the pooler takes.

use anyhow::{Result, ensure};
use pgha_lab::{sql::Server, workload::load};

use super::clients::Process;
use super::setup::{DIRECT_PORT, WRITE_PORT, application, libpq};
use crate::site::Site;

const CLIENTS: usize = 2000;

pub(crate) fn many_clients(site: &Site<'_>) -> Result<String> {
    let limit = site.cluster()?.write("SHOW max_connections")?;
    ensure!(limit == [[Some("100".to_owned())]], "max_connections is {limit:?}");
    pgbench(site, &application(site, DIRECT_PORT)?, "--initialize --quiet")?;
    // pgbench connects all clients before the first transaction.
    let options = format!("--select-only --no-vacuum --client={CLIENTS} --jobs=2 --transactions=5");
    let transactions = pgbench(site, &application(site, WRITE_PORT)?, &options)?;
    ensure!(transactions == 5 * CLIENTS as u64, "only {transactions} transactions");
    Ok(format!("{CLIENTS} clients on max_connections = 100"))
}

/// Returns the number of transactions.
fn pgbench(site: &Site<'_>, server: &Server, options: &str) -> Result<u64> {
    let mut command = libpq(site, "prlimit", server);
    command.args([&format!("--nofile={}", 2 * CLIENTS), load::PROGRAM]).args(options.split(' '));
    Ok(load::transactions(&Process::spawn("pgbench", &mut command)?.finish()?))
}
