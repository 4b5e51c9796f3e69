//! Checks of `[pooler]`: what the hosts' PgBouncer cannot do.

use std::collections::BTreeMap;

use super::hba;
use super::version::Version;
use crate::host::facts::Facts;
use crate::inventory::Role;
use crate::inventory::model::Cluster;
use crate::roles::addresses::Addresses;
use crate::roles::descriptor::{Findings, Refusal};

pub(super) fn check(cluster: &Cluster, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
    findings.remarks.extend(old_version(cluster, all));
    findings.remarks.extend(defects(cluster, all));
    let limits = hba::limits(Addresses { cluster, all });
    findings.remarks.extend(limits.stricter.iter().map(|limit| format!("postgres.hba: {limit}")));
    findings.refusals.extend(limits.weaker.iter().map(|limit| Refusal {
        host: None,
        what: format!("postgres.hba: {limit}"),
        help: "list the roles, databases and networks in the rule itself, or remove [pooler]".to_owned(),
    }));
}

fn old_version(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Option<String> {
    let versions =
        cluster.with(Role::Haproxy).filter_map(|host| Some((host, Version::of(all.get(host.name.as_str())?)?)));
    let old: Vec<_> = versions.filter(|(_, version)| *version < Version::MODERN).collect();
    let version = old.iter().map(|(_, version)| version).min()?;
    let hosts: Vec<&str> = old.iter().map(|(host, _)| host.name.as_str()).collect();
    Some(format!(
        "{}: PgBouncer {version} does not support prepared statements on the pooled ports (they need {}, as in Debian 13): \
         turn them off in the driver, as with prepareThreshold=0 for JDBC. It also lets a read-only session write in \
         autocommit mode. A database that is created from template0 or revokes CONNECT from PUBLIC can be used there \
         after the next `pgha-install INVENTORY`",
        hosts.join(", "),
        Version::MODERN
    ))
}

/// One remark for each defective version on the balancers.
fn defects(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Vec<String> {
    let mut hosts: BTreeMap<Version, Vec<&str>> = BTreeMap::new();
    for host in cluster.with(Role::Haproxy) {
        if let Some(version) = all.get(host.name.as_str()).and_then(Version::of) {
            hosts.entry(version).or_default().push(host.name.as_str());
        }
    }
    let source = if cluster.repository.is_none() { "add [postgres.repository] to the inventory, and " } else { "" };
    let remark = |(version, hosts): (Version, Vec<&str>)| {
        let (hosts, defect) = (hosts.join(", "), version.defect()?);
        Some(format!(
            "{hosts}: PgBouncer {version} {defect}. For a newer version, {source}upgrade the package pgbouncer if it is \
             already installed"
        ))
    };
    hosts.into_iter().filter_map(remark).collect()
}
