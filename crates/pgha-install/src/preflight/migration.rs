//! Refuses a migration from a version before 1.0 that could lose commits, leave an old agent running, or leave the cluster stopped.

use std::collections::BTreeMap;

use crate::host::facts::Facts;
use crate::host::manifest::Manifest;
use crate::roles::descriptor::{Findings, Refusal};
use crate::roles::{Blueprint, migration};

pub(super) fn check(blueprint: &Blueprint, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
    let cluster = &blueprint.cluster;
    for host in blueprint.leaving.hosts.iter().filter(|_| cluster.hosts.is_empty()) {
        if all.get(host.name.as_str()).is_some_and(|it| migration::has_member(it) && Manifest::all_of(it).is_empty()) {
            let what = "it has no manifest of what to remove, as version 0.1 wrote none";
            findings.refuse(host, what, "run `pgha-install INVENTORY` first, which migrates the cluster");
        }
    }
    let awaited = migration::awaited_primary(all);
    if let Some(host) = cluster.hosts.iter().find(|host| Some(host.name.as_str()) == awaited)
        && !(host.is_member() && all.contains_key(host.name.as_str()))
    {
        findings.refuse(
            host,
            "it was the primary when the migration stopped the cluster and must start first, but it is unreachable or no member",
            "bring it back as a member. If it is permanently lost, keep it powered off and delete it from the inventory: \
             commits that no standby has received are lost",
        );
    }
    if !migration::is_needed(cluster, all) {
        return;
    }
    for (host, facts) in blueprint.reachable(all) {
        for unit in migration::units_without_role(host, facts) {
            findings.refuse(
                host,
                format!("it has {unit}, and the migration from a version before 1.0 cannot take a role from a host"),
                format!(
                    "migrate with its current roles, and change them in the next run. If the cluster no longer uses the \
                     service, run `systemctl disable --now {unit}` there"
                ),
            );
        }
    }
    for host in cluster.hosts.iter().filter(|host| !all.contains_key(host.name.as_str())) {
        findings.refuse(
            host,
            "the migration from a version before 1.0 must stop every host's services, and this one is unreachable",
            "bring it back. If it is permanently lost, keep it powered off, delete it from the inventory and give its roles \
             to other hosts (see docs/guides/maintenance.md#upgrade-pgha)",
        );
    }
    let mut refuse = |what: &str, help: &str| {
        findings.refusals.push(Refusal { host: None, what: what.to_owned(), help: help.to_owned() });
    };
    if all.values().any(|facts| facts.paused) {
        let what = "the migration stops PostgreSQL, and the cluster is paused: its agents would not start it again";
        refuse(what, "run `pghactl resume` first");
    }
    let servers = blueprint.reachable(all).into_iter().filter(|(host, _)| host.is_zookeeper());
    let (old, new): (Vec<_>, Vec<_>) = servers.partition(|(_, facts)| migration::has_server(facts));
    if !old.is_empty() && new.len() > old.len() {
        let what = "most ZooKeeper servers would be new after the migration's stop, and could start without the cluster's state";
        refuse(what, "migrate the cluster with its current servers, and add the others in the next run");
    }
}
