//! How many clients the pooler takes, and what HAProxy and the pooler cost. Ratios are printed, never asserted.

use anyhow::{Result, ensure};
use pgha_lab::{faults::CONVERGED, sql::Server, workload::load};

use super::clients::Process;
use super::setup::{DIRECT_PORT, WRITE_PORT, application, libpq};
use crate::site::Site;

const CLIENTS: usize = 2000;
const ROUNDS: usize = 3;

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

/// The rounds interleave the three paths, so that noise hits them alike.
pub(crate) fn throughput(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    let haproxy = application(site, DIRECT_PORT)?;
    let paths = [haproxy.at((primary.address(), DIRECT_PORT).into()), haproxy, application(site, WRITE_PORT)?];
    let mut totals = [0; 3];
    for _ in 0..ROUNDS {
        for (total, server) in totals.iter_mut().zip(&paths) {
            *total += pgbench(site, server, "--select-only --no-vacuum --client=8 --jobs=2 --time=3")?;
        }
    }
    let [direct, haproxy, pooler] = totals.map(|total| u32::try_from(total).map_or(f64::NAN, f64::from));
    Ok(format!("select-only, of direct: HAProxy {:.2}, pooler {:.2}", haproxy / direct, pooler / direct))
}

/// Returns the number of transactions.
fn pgbench(site: &Site<'_>, server: &Server, options: &str) -> Result<u64> {
    let mut command = libpq(site, "prlimit", server);
    command.args([&format!("--nofile={}", 2 * CLIENTS), load::PROGRAM]).args(options.split(' '));
    Ok(load::transactions(&Process::spawn("pgbench", &mut command)?.finish()?))
}
