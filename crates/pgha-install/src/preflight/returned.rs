//! Refuses a lost host that has returned: its ZooKeeper server and its agent belong to the ensemble from before the recovery.

use std::collections::BTreeMap;

use crate::host::facts::Facts;
use crate::host::lost_hosts::LostHosts;
use crate::roles::Blueprint;
use crate::roles::descriptor::Findings;

pub(super) fn check(blueprint: &Blueprint, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
    let (lost, mut returned) = (LostHosts::of(all), blueprint.reachable(all));
    returned.retain(|(host, facts)| lost.has_returned(host.name.as_str(), facts));
    let names = returned.iter().map(|(host, _)| host.name.as_str()).collect::<Vec<_>>().join(" ");
    for (host, _) in returned {
        findings.refuse(
            host,
            "the cluster was recovered without this host, which still has its earlier installation",
            format!("run `pgha-install recover INVENTORY {names} --readmit`, or delete the host from the inventory"),
        );
    }
}
