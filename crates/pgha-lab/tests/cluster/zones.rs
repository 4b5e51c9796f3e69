//! A cluster in three zones: db1 and db2 in `a`, db3 in `b`, and the balancer in `c`.

use std::fs;

use anyhow::{Result, ensure};
use pgha_lab::Host;
use pgha_lab::cluster::{BALANCER, Cluster, Complete, DATABASES, ask_zookeeper};
use pgha_lab::faults::CONVERGED;
use pgha_lab::wait::until;
use pgha_lab::workload::probe::Probe;
use pgha_lab::workload::{Settings, Workload};

use crate::site::Site;

const ZONE_A: [&str; 2] = ["db1", "db2"];
const REMOTE: &str = "db3";
/// One ZooKeeper server in each zone.
const SPREAD: [&str; 3] = ["db1", REMOTE, BALANCER];
const MAJORITY: &str = "zone `a` would take ZooKeeper's majority";
const ROWS: usize = 100;

/// Zone `a` has the higher priority, so only its zone can make db3 the synchronous standby.
fn write_inventory(site: &Site<'_>, zookeepers: [&str; 3]) -> Result<()> {
    let mut text = site.text().replace(", \"zookeeper\"", "");
    for (name, zone) in [("db1", "a"), ("db2", "a"), (REMOTE, "b"), (BALANCER, "c")] {
        let keys = format!("address = \"{}\"\nroles = [", site.lab.host(name)?.address());
        ensure!(text.contains(&keys), "the inventory has no `{keys}` to change");
        let tags = if zone == "a" { "tags = { failover_priority = 2 }\n" } else { "" };
        let role = if zookeepers.contains(&name) { "\"zookeeper\", " } else { "" };
        text = text.replace(&keys, &format!("zone = \"{zone}\"\n{tags}{keys}{role}"));
    }
    Ok(fs::write(site.inventory(), text)?)
}

pub(crate) fn warnings(site: &Site<'_>) -> Result<String> {
    write_inventory(site, DATABASES)?;
    let plan = site.install(&site.inventory(), &["--plan"])?;
    let expected = [MAJORITY, "zone `c` would take all balancers", "zone `c` would take all backups"];
    ensure!(plan.code == Some(0) && expected.iter().all(|it| plan.text.contains(it)), "{}", plan.text);
    Ok(format!("{} warnings", expected.len()))
}

pub(crate) fn install(site: &Site<'_>) -> Result<String> {
    write_inventory(site, SPREAD)?;
    let run = site.converge()?.text;
    ensure!(!run.contains(MAJORITY), "{run}");
    let (status, list) = (site.status()?.text, site.lab.host(REMOTE)?.run("pghactl list")?);
    ensure!(status.contains("ZONE") && list.contains("pgha_zone"), "{status}\n{list}");
    Ok(format!("{} is primary", lead_from_a(&site.cluster()?)?.primary))
}

/// Waits until the primary and its synchronous standby are in different zones.
fn await_two_zones(cluster: &Cluster<'_>) -> Result<Complete> {
    Ok(until("a synchronous standby in another zone", CONVERGED, || {
        let roles = cluster.await_complete(CONVERGED)?;
        Ok(if roles.other == REMOTE { Err(format!("{roles:?}")) } else { Ok(roles) })
    })?)
}

fn lead_from_a(cluster: &Cluster<'_>) -> Result<Complete> {
    if await_two_zones(cluster)?.primary == REMOTE {
        cluster.host(REMOTE)?.run("pghactl switchover --yes")?;
    }
    let roles = await_two_zones(cluster)?;
    ensure!(roles.sync == REMOTE, "{roles:?}");
    Ok(roles)
}

fn await_finding(primary: &Host, is_expected: bool) -> Result<()> {
    Ok(until("a change of the finding commits_in_one_zone", CONVERGED, || {
        let status = primary.run("curl -sf -m 10 http://127.0.0.1:8008/pgha")?;
        Ok(if status.contains("commits_in_one_zone") == is_expected { Ok(()) } else { Err(status) })
    })?)
}

/// The standby in the primary's zone is synchronous only while db3 is away.
pub(crate) fn standby(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    let roles = lead_from_a(&cluster)?;
    let (primary, remote) = (cluster.host(&roles.primary)?, cluster.host(REMOTE)?);
    let refused = primary.exec(&format!("pghactl switchover --candidate {} --yes 2>&1", roles.other))?;
    ensure!(!refused.success() && refused.stdout.contains("shares zone a"), "{}", refused.stdout);
    remote.power_off()?;
    await_finding(&primary, true)?;
    remote.power_on()?;
    ensure!(await_two_zones(&cluster)? == roles, "{} is no longer the primary", roles.primary);
    await_finding(&primary, false)?;
    Ok(format!("{} stood in for {REMOTE}", roles.other))
}

fn await_ensemble(cluster: &Cluster<'_>) -> Result<()> {
    for name in SPREAD {
        until(&format!("ZooKeeper on {name}"), CONVERGED, || {
            let answer = cluster.host(name)?.exec(&ask_zookeeper("srvr"))?.stdout;
            Ok(if answer.contains("Mode: ") { Ok(()) } else { Err(answer) })
        })?;
    }
    Ok(())
}

pub(crate) fn power_loss(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    let members = DATABASES.into_iter().map(|name| cluster.host(name)).collect::<Result<Vec<_>, _>>()?;
    let probe = Probe::start(&cluster.balancer, &members)?;
    let workload = Workload::start(Settings::paced(cluster.application(&site.secrets())?))?;
    workload.await_more(ROWS, CONVERGED)?;
    await_ensemble(&cluster)?;
    let primary = lead_from_a(&cluster)?.primary;

    site.lab.in_parallel(|host| if ZONE_A.contains(&host.name()) { host.power_off() } else { Ok(()) })?;
    cluster.await_successor(&primary, CONVERGED)?;
    // No standby is left.
    until("the permission to continue alone", CONVERGED, || {
        let output = cluster.host(REMOTE)?.exec("pghactl continue-alone --yes")?;
        Ok(if output.success() { Ok(()) } else { Err(output.stderr) })
    })?;
    workload.await_more(ROWS, CONVERGED)?;

    site.lab.in_parallel(|host| if ZONE_A.contains(&host.name()) { host.power_on() } else { Ok(()) })?;
    ensure!(await_two_zones(&cluster)?.primary == REMOTE, "{REMOTE} is no longer the primary");
    workload.await_more(ROWS, CONVERGED)?;
    let (writers, report) = (probe.finish()?, workload.finish()?);
    ensure!(writers.sightings > 0 && writers.overlaps.is_empty(), "{writers:?}");
    ensure!(report.holds(), "{report}");
    Ok(format!("write gap {:.1} s, {} rows lost, one writer", report.longest_gap, report.lost))
}

/// The synchronous role leaves db3 and returns to it just before the primary's turn.
pub(crate) fn restart(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    await_ensemble(&cluster)?;
    lead_from_a(&cluster)?;
    let run = site.order("restart", &[])?;
    ensure!(run.code == Some(0), "exit status {:?}:\n{}", run.code, run.text);
    Ok(format!("{} is primary", await_two_zones(&cluster)?.primary))
}
