//! ZooKeeper's servers come and go while the cluster is in use.

use std::fs;

use anyhow::{Result, ensure};
use pgha_lab::{
    cluster::{DATABASES, ask_zookeeper},
    workload::{Settings, Workload},
};

use crate::site::Site;

/// For clients, while agents are restarted one after the other.
const GAP: f64 = 5.0;
const MEMBER: &str = "roles = [\"postgres\", \"zookeeper\"]";
const BALANCER: &str = "roles = [\"haproxy\", \"archive\"]";

/// ZooKeeper moves to one host, to three others, and back.
pub(crate) fn reconfigure(site: &Site<'_>) -> Result<String> {
    let cluster = &site.cluster()?;
    let workload = Workload::start(Settings::paced(cluster.balancer.clone()))?;
    let mut took = Vec::new();
    for servers in [&["db1"][..], &["db1", "db2", "lb1"], &DATABASES] {
        fs::write(site.inventory(), inventory(site, servers))?;
        let said = site.install(&site.inventory(), &["--yes"])?;
        ensure!(said.code == Some(0), "{servers:?}: exit status {:?}:\n{}", said.code, said.text);
        took.extend(
            said.text.lines().find_map(|line| line.split_once("changes made; ")).map(|(_, took)| took.to_owned()),
        );
        let told = cluster.host(servers[0])?.run(&ask_zookeeper("conf"))?;
        let voters = told.lines().filter(|line| line.starts_with("server.") && line.contains(":participant")).count();
        ensure!(voters == servers.len(), "{servers:?} are to vote:\n{told}");
        for name in ["db1", "db2", "db3", "lb1"] {
            let runs = cluster.host(name)?.exec("systemctl is-active --quiet pgha-zookeeper")?.success();
            ensure!(runs == servers.contains(&name), "{name} has a server: {runs}; {servers:?} are to have one");
        }
        let said = site.install(&site.inventory(), &["--plan", "--check"])?;
        ensure!(said.code == Some(0), "{servers:?}: something is left to do:\n{}", said.text);
    }
    let report = workload.finish()?;
    ensure!(report.holds() && report.longest_gap < GAP, "{report}");
    Ok(format!("{}; gap {:.2} s, {} rows lost", took.join(" "), report.longest_gap, report.lost))
}

/// The lab's inventory with ZooKeeper on these hosts alone.
fn inventory(site: &Site<'_>, servers: &[&str]) -> String {
    let mut host = String::new();
    let mut text = String::new();
    for line in site.text().lines() {
        if let Some(name) = line.strip_prefix("name = ") {
            name.trim_matches('"').clone_into(&mut host);
        }
        let serves = servers.contains(&host.as_str());
        text.push_str(match line {
            MEMBER if !serves => "roles = [\"postgres\"]",
            BALANCER if serves => "roles = [\"haproxy\", \"archive\", \"zookeeper\"]",
            same => same,
        });
        text.push('\n');
    }
    text
}
