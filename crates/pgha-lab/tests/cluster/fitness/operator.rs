//! What operators do to a member: a restart that would fail, `pg_ctl restart`, and a reverted snapshot.

use anyhow::{Result, ensure};
use pgha_lab::{
    faults::{self, CONVERGED},
    wait::until,
};

use super::defects::{PATHS, POLKIT_MASKED, await_report};
use crate::site::Site;

const STARTED: &str = "SELECT pg_postmaster_start_time()";

/// The request comes before the periodic check.
pub(crate) fn restart_refused(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    let roles = cluster.await_complete(CONVERGED)?;
    for (name, verbs) in [(&roles.other, ["restart {}", "reinit {}"]), (&roles.primary, ["restart {}", "switchover"])] {
        let (host, before) = (cluster.host(name)?, cluster.ask(name, STARTED)?);
        POLKIT_MASKED.cause(&host)?;
        for verb in verbs.map(|verb| verb.replace("{}", name)) {
            let output = host.exec(&format!("pghactl {verb} --yes 2>&1"))?;
            ensure!(!output.success() && output.stdout.contains("polkit"), "{verb}: {}", output.stdout);
        }
        POLKIT_MASKED.repair(&host)?;
        ensure!(cluster.ask(name, STARTED)? == before, "{name} was restarted");
    }
    Ok("on a standby and on the primary".to_owned())
}

pub(crate) fn outside_unit(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    let host = cluster.host(&cluster.await_complete(CONVERGED)?.other)?;
    host.run("pghactl pause")?;
    host.run(&format!(
        "{PATHS}; systemd-run --uid=postgres --property=Type=forking $bin/pg_ctl restart --pgdata=$data --log=/dev/null"
    ))?;
    let before = cluster.ask(host.name(), STARTED)?;
    await_report(&host, "the postmaster outside its unit", |report| report.contains("outside_unit"))?;
    ensure!(cluster.ask(host.name(), STARTED)? == before, "it was restarted in the pause");
    host.run("pghactl resume")?;
    await_report(&host, "the restart", |report| !report.contains("outside_unit"))?;
    cluster.await_complete(CONVERGED)?;
    host.run("systemctl is-active pgha-postgres")?;
    Ok("named, and restarted after the pause".to_owned())
}

pub(crate) fn reverted_snapshot(site: &Site<'_>) -> Result<String> {
    const DIRECTORIES: &str = "postgresql pgha pgha-zookeeper";
    let cluster = site.cluster()?;
    let host = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    cluster.write("CHECKPOINT")?;
    // Files may vanish while they are copied.
    host.exec(&format!("cd /var/lib; mkdir snapshot; cp -a {DIRECTORIES} snapshot"))?;
    cluster.write("CREATE TABLE after_snapshot AS SELECT generate_series(1, 500000)")?;
    host.run(&format!(
        "cd /var/lib; systemctl kill -s STOP pgha-agent pgha-postgres pgha-zookeeper; \
         set -e; mkdir replaced; mv {DIRECTORIES} replaced; mv snapshot/* .; sync"
    ))?;
    host.power_off()?;
    cluster.await_successor(host.name(), CONVERGED)?;
    faults::repair(&cluster)?;
    until("the rows that the snapshot lacks", CONVERGED, || {
        let rows = cluster.ask(host.name(), "SELECT count(*) FROM after_snapshot");
        Ok(if rows.as_ref().is_ok_and(|it| *it == [[Some("500000".to_owned())]]) {
            Ok(())
        } else {
            Err(format!("{rows:?}"))
        })
    })?;
    let log = host.journal("pgha-agent", 100)?;
    ensure!(log.contains("no rewind is needed"), "{log}");
    Ok("caught up without a rewind or clone".to_owned())
}
