//! While D-Bus hangs, a restart of the primary's agent changes no role, and a stop still hands over.

use std::time::Duration;

use anyhow::{Result, ensure};
use pgha_lab::{
    Target,
    faults::{self, CONVERGED},
    wait::until,
};

use crate::site::Site;

/// As root, `systemctl` reaches systemd without D-Bus.
pub(crate) fn stopped(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let primary = cluster.host(&cluster.await_complete(CONVERGED)?.primary)?;
    faults::await_zookeeper(cluster, Duration::ZERO)?;
    let server = || cluster.write("SELECT inet_server_addr(), pg_postmaster_start_time()");
    let await_line = |line: &str| {
        until(line, CONVERGED, || {
            let log = primary.journal("pgha-agent", 100)?;
            Ok(if log.contains(line) { Ok(()) } else { Err(log) })
        })
    };
    let (before, dbus) = (server()?, Target::unit("dbus"));
    primary.freeze(&dbus)?;

    primary.run("timeout 60 systemctl restart pgha-agent")?;
    await_line("assuming a restart")?;
    cluster.await_complete(CONVERGED)?;
    let after = server()?;
    ensure!(after == before, "the primary was {before:?}, and is {after:?}");

    primary.run("timeout 60 systemctl stop pgha-agent")?;
    await_line("pgha-agent stopped")?;
    let (successor, _) = cluster.await_successor(primary.name(), CONVERGED)?;

    primary.thaw(&dbus)?;
    faults::repair(cluster)?;
    Ok(format!("{} stayed primary at the restart, and handed over to {successor} at the stop", primary.name()))
}
