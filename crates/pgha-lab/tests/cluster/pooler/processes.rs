//! `pooler.processes`: several units share each port, and forward cancel requests through each other's sockets.

use std::fs;

use anyhow::{Result, ensure};
use pgha_lab::cluster::BALANCER;

use super::clients::{Process, without_errors};
use super::setup::{WRITE_PORT, application, converge, libpq, unchanged};
use super::sharing::await_backends;
use super::switchover::switch;
use crate::site::Site;

/// Each cancel request arrives at the wrong process with a chance of one in two.
const CANCELED: usize = 8;

pub(crate) fn two_and_back(site: &Site<'_>) -> Result<String> {
    let original = fs::read(site.inventory())?;
    site.extend("pooler.processes = 2")?;
    let note = converge(site).and_then(|()| serve(site));
    fs::write(site.inventory(), original)?;
    let reverted = converge(site);
    let note = note?;
    reverted?;
    ensure_units(site, &["read", "write"])?;
    Ok(note)
}

fn serve(site: &Site<'_>) -> Result<String> {
    ensure_units(site, &["read", "read2", "write", "write2"])?;
    unchanged(site)?;
    cancel(site)?;
    without_errors(site, || {
        site.lab.host(BALANCER)?.run("systemctl reload pgha-pgbouncer@write2 pgha-pgbouncer@read2")?;
        switch(&site.cluster()?, "--yes")
    })
}

fn ensure_units(site: &Site<'_>, expected: &[&str]) -> Result<()> {
    let list = "systemctl list-units --state=running --plain --no-legend 'pgha-pgbouncer@*'";
    let units = site.lab.host(BALANCER)?.run(list)?;
    let mut running: Vec<&str> =
        units.lines().filter_map(|line| Some(line.split_once('@')?.1.split_once('.')?.0)).collect();
    running.sort_unstable();
    ensure!(running == expected, "instead of {expected:?}, these run:\n{units}");
    Ok(())
}

fn cancel(site: &Site<'_>) -> Result<()> {
    let server = application(site, WRITE_PORT)?;
    let sleep = |_| Process::spawn("psql", libpq(site, "psql", &server).args(["-X", "--command=SELECT pg_sleep(30)"]));
    let sessions = (0..CANCELED).map(sleep).collect::<Result<Vec<_>>>()?;
    await_backends(site, "wait_event = 'PgSleep'", CANCELED)?;
    for mut session in sessions {
        session.signal("INT")?;
        let outcome = session.finish();
        let is_canceled = outcome.as_ref().is_err_and(|error| error.to_string().contains("canceling statement"));
        ensure!(is_canceled, "a cancel request was lost: {outcome:?}");
    }
    Ok(())
}
