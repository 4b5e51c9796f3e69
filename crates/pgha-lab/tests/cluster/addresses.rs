//! Hosts get other addresses and keep their data.

use std::{fs, net::Ipv4Addr};

use anyhow::{Result, ensure};
use pgha_lab::Host;
use pgha_lab::cluster::{DATABASES, ask_zookeeper};
use pgha_lab::faults::CONVERGED;
use pgha_lab::wait::until;
use pgha_lab::workload::{Settings, Workload};

use crate::site::Site;

/// The longest write gap in seconds. The host may take ZooKeeper's leader with it.
const GAP: f64 = 10.0;
const AGENT: &str = "curl --silent --fail --noproxy '*' http://127.0.0.1:8008";
const STOP: &str = "systemctl stop pgha-agent";
/// Changes with a clone, and with a new ZooKeeper server.
const IDENTITY: &str = "stat --format=%i /var/lib/postgresql/*/pgha/base && cat /var/lib/pgha-zookeeper/myid";

/// A running standby loses its address. Then it moves back as the manual describes.
pub(crate) fn one_member(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    let roles = cluster.await_complete(CONVERGED)?;
    let host = cluster.host(&roles.other)?;
    let identity = host.run(IDENTITY)?;
    let workload = Workload::start(Settings::paced(cluster.application(&site.secrets())?))?;
    readdress(site, &host, other_address(&host))?;
    until("the end of replication", CONVERGED, || {
        Ok(if host.exec(&format!("{AGENT}/readiness"))?.success() { Err("it is ready".to_owned()) } else { Ok(()) })
    })?;
    apply(site, other_address(&host))?;
    host.run(STOP)?;
    readdress(site, &host, host.address())?;
    apply(site, host.address())?;
    let report = workload.finish()?;
    ensure!(report.holds() && report.longest_gap < GAP, "{report}");
    ensure!(host.run(IDENTITY)? == identity, "{} has not kept its data", host.name());
    ensure!(cluster.await_complete(CONVERGED)?.primary == roles.primary, "the primary has changed");
    Ok(format!("gap {:.2} s, {} rows lost", report.longest_gap, report.lost))
}

/// All members and ZooKeeper servers move at once, and back.
pub(crate) fn all_members(site: &Site<'_>) -> Result<String> {
    let cluster = site.cluster()?;
    let identities =
        || DATABASES.into_iter().map(|name| cluster.host(name)?.run(IDENTITY)).collect::<Result<Vec<_>, _>>();
    let before = identities()?;
    let workload = Workload::start(Settings::paced(cluster.application(&site.secrets())?))?;
    move_all(site, other_address)?;
    workload.await_more(100, CONVERGED)?;
    move_back(site)?;
    cluster.await_complete(CONVERGED)?;
    let report = workload.finish()?;
    ensure!(report.holds(), "{report}");
    ensure!(identities()? == before, "a member has not kept its data");
    Ok(format!("outage {:.0} s, {} rows lost", report.longest_gap, report.lost))
}

pub(crate) fn move_back(site: &Site<'_>) -> Result<()> {
    move_all(site, Host::address)
}

fn move_all(site: &Site<'_>, address: fn(&Host) -> Ipv4Addr) -> Result<()> {
    let hosts = DATABASES.into_iter().map(|name| site.lab.host(name)).collect::<Result<Vec<_>, _>>()?;
    for script in [format!("{AGENT}/primary || {STOP}"), STOP.to_owned()] {
        for host in &hosts {
            host.run(&script)?;
        }
    }
    for host in &hosts {
        readdress(site, host, address(host))?;
    }
    apply(site, address(&hosts[0]))
}

/// An unused address in the lab's network.
fn other_address(host: &Host) -> Ipv4Addr {
    Ipv4Addr::from_bits(host.address().to_bits() + 100)
}

/// Changes the address on the host and in the inventory.
fn readdress(site: &Site<'_>, host: &Host, new: Ipv4Addr) -> Result<()> {
    host.run(&format!("ip -4 address flush dev host0 && ip address add {new}/24 dev host0"))?;
    let mut text = fs::read_to_string(site.inventory())?;
    for old in [host.address(), other_address(host)] {
        text = text.replace(&format!("\"{old}\""), &format!("\"{new}\""));
    }
    Ok(fs::write(site.inventory(), text)?)
}

/// One run leaves a healthy cluster in which every ZooKeeper server knows `address`.
fn apply(site: &Site<'_>, address: Ipv4Addr) -> Result<()> {
    for options in [["--yes", "--accept-host-key"], ["--plan", "--check"]] {
        let run = site.install(&site.inventory(), &options)?;
        ensure!(run.code == Some(0), "{options:?}: exit status {:?}:\n{}", run.code, run.text);
    }
    site.lab.host("db1")?.run("pghactl wait --timeout 90s")?;
    for name in DATABASES {
        // ZooKeeper's leader may be moving off the primary's host.
        until("the address in ZooKeeper", CONVERGED, || {
            let config = site.lab.host(name)?.exec(&ask_zookeeper("conf"))?.stdout;
            Ok(if config.contains(&format!("={address}:2888")) { Ok(()) } else { Err(format!("{name}: {config}")) })
        })?;
    }
    Ok(())
}
