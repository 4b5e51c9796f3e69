//! Checks of `[pooler]`: what the hosts' PgBouncer cannot do, and whether the pools fit into `max_connections`.

use std::collections::{BTreeMap, BTreeSet};

use super::version::Version;
use super::{hba, sizes};
use crate::host::facts::Facts;
use crate::inventory::model::Cluster;
use crate::inventory::{Pooler, Role};
use crate::roles::addresses::Addresses;
use crate::roles::descriptor::{Findings, Refusal};

pub(super) fn check(cluster: &Cluster, pooler: &Pooler, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
    findings.remarks.extend(old_version(cluster, all));
    findings.remarks.extend(defects(cluster, all));
    findings.remarks.extend(oversized_pools(cluster, pooler, all));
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

/// PgBouncer limits connections per database and per user, but not in total.
fn oversized_pools(cluster: &Cluster, pooler: &Pooler, all: &BTreeMap<String, Facts>) -> Option<String> {
    if pooler.parameters.contains_key("max_db_connections") {
        return None;
    }
    let existing = all.values().flat_map(|facts| &facts.databases).map(String::as_str);
    let mut databases: BTreeSet<&str> = existing.chain(cluster.databases.iter().map(|it| it.name.as_str())).collect();
    databases.retain(|name| !["postgres", "template0", "template1"].contains(name));
    let available = sizes::max_connections(cluster, all);
    let demand = sizes::demand(cluster, pooler, available, databases.len());
    (demand > available).then(|| {
        format!(
            "with all databases busy, the poolers can open {demand} connections to one server, but max_connections is \
             {available}: list the databases in [[databases]], lower pooler.pool_size and pooler.read_pool_size, or raise \
             max_connections"
        )
    })
}
