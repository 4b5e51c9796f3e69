//! Refuses what cannot be combined with the upgrade from format 1.

use std::collections::BTreeMap;

use super::findings::Findings;
use crate::facts::Facts;
use crate::legacy::is_format_1;
use crate::role::Blueprint;

pub(super) fn judge(blueprint: &Blueprint, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
    const FIRST: &str = "run `pgha-install` with the unchanged inventory first";
    let hosts = || blueprint.cluster.hosts.iter().chain(&blueprint.leaving.hosts);
    let mut known = hosts().filter_map(|host| Some((host, all.get(host.name.as_str())?)));
    let Some((host, facts)) = known.find(|(_, facts)| is_format_1(facts)) else { return };
    if all.values().any(|facts| facts.paused) {
        let what = "the upgrade restarts each standby, and the cluster is paused: its agent would not start PostgreSQL";
        findings.refuse(host, what, "run `pghactl resume` first");
    }
    if blueprint.changes_timing(facts) {
        findings.refuse(host, "`timing` cannot change in the run that upgrades the cluster", FIRST);
    }
    for host in blueprint.leaving.hosts.iter().filter(|host| all.contains_key(host.name.as_str())) {
        findings.refuse(host, "the release that installed it left no manifest of what to remove", FIRST);
    }
}
