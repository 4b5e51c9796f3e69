//! In a failover, only transactions in flight fail.

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{Host, faults::CONVERGED, release, wait::until};

use super::clients::{Process, patient_writers};
use super::setup::{STATEMENT, WRITE_PORT, application, libpq};
use crate::site::Site;

pub(crate) fn power_loss(site: &Site<'_>) -> Result<String> {
    fail_over(site, |primary| Ok(primary.power_off()?), |primary| Ok(primary.power_on()?))
}

pub(crate) fn postmaster_killed(site: &Site<'_>) -> Result<String> {
    let kill = format!("kill -KILL $(head --lines=1 {}/postmaster.pid)", release::current().data_dir());
    fail_over(site, |primary| Ok(primary.run(&kill).map(drop)?), |_| Ok(()))
}

fn fail_over(site: &Site<'_>, fault: impl Fn(&Host) -> Result<()>, undo: fn(&Host) -> Result<()>) -> Result<String> {
    let (cluster, server) = (site.cluster()?, application(site, WRITE_PORT)?);
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    server.query("TRUNCATE events", STATEMENT)?;
    let mut idle =
        Process::spawn("the idle client", libpq(site, "psql", &server).args(["-X", "--set=ON_ERROR_STOP=1"]))?;
    idle.send("INSERT INTO events VALUES ('idle');\n")?;
    until("the idle client's row", STATEMENT, || {
        Ok(if server.query("TABLE events", STATEMENT)?.is_empty() { Err("no row".to_owned()) } else { Ok(()) })
    })?;
    let writers = patient_writers(server.clone())?;
    writers.await_more(50, CONVERGED)?;
    // Each server connection can be handed to one more transaction, or password lookup, before its loss is noticed.
    let connections =
        cluster.write(&format!("SELECT FROM pg_stat_activity WHERE usename ~ '^({}|pgha_pooler)'", server.user))?.len();

    fault(&primary)?;
    let resumed = writers.await_more(50, CONVERGED);
    undo(&primary)?;
    resumed?;
    let report = writers.finish()?;
    idle.send("INSERT INTO events VALUES ('idle');\n")?;
    idle.finish().context("the idle client has lost its connection")?;
    cluster.await_complete(CONVERGED)?;
    let failed = report.in_doubt + report.refused;
    ensure!(report.holds() && failed <= connections, "with {connections} server connections:\n{report}");
    Ok(format!("{failed} transactions failed on {connections} server connections; gap {:.2} s", report.longest_gap))
}
