//! Checks of `[pooler]`: what the hosts' PgBouncer cannot do.

use std::collections::BTreeMap;

use pgha_inventory::model::Cluster;
use pgha_inventory::{Pooler, Role};

use super::pooling::{CVE, Pooling, REMEDY, list};
use super::version::Version;
use super::{hba, sizes};
use crate::host::facts::Facts;
use crate::roles::addresses::Addresses;
use crate::roles::descriptor::{Findings, Refusal};

/// The connections of the primary's agent to each pooled port.
const AGENT_SESSIONS: u32 = 3;

pub(super) fn check(cluster: &Cluster, pooler: &Pooler, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
    findings.remarks.extend(old_version(cluster, all));
    findings.remarks.extend(defects(cluster, all));
    check_pooling(cluster, pooler, all, findings);
    if pooler.processes > 1 && old_version(cluster, all).is_some() {
        findings.refusals.push(Refusal {
            host: None,
            what: format!("pooler.processes needs PgBouncer {}, or cancel requests would get lost", Version::MODERN),
            help: "remove the key, or upgrade the package pgbouncer on all balancers".to_owned(),
        });
    }
    let limits = hba::limits(Addresses { cluster, all });
    findings.remarks.extend(limits.stricter.iter().map(|limit| format!("postgres.hba: {limit}")));
    findings.refusals.extend(limits.weaker.iter().map(|limit| Refusal {
        host: None,
        what: format!("postgres.hba: {limit}"),
        help: "list the roles, databases and networks in the rule itself, or remove [pooler]".to_owned(),
    }));
}

/// Says how an affected build is restricted, and refuses session pooling if connected clients would get no server connection.
fn check_pooling(cluster: &Cluster, pooler: &Pooler, all: &BTreeMap<String, Facts>, findings: &mut Findings) {
    let (mut hosts, mut clients) = (BTreeMap::<Pooling, Vec<&str>>::new(), 0);
    for host in cluster.with(Role::Haproxy) {
        let Some(facts) = all.get(host.name.as_str()) else { continue };
        let pooling = Pooling::of(cluster, pooler, facts, all);
        if pooling.ends_transaction_pooling(facts) {
            for port in [pooler.port, pooler.read_port] {
                let counts = facts.clients.iter().filter(|(key, _)| key.0 == port).map(|(_, count)| *count);
                clients += counts.sum::<u32>().saturating_sub(AGENT_SESSIONS);
            }
        }
        hosts.entry(pooling).or_default().push(host.name.as_str());
    }
    for (pooling, hosts) in hosts.iter().filter(|(it, _)| !it.is_fixed && !pooler.roles_trust_each_other) {
        let effect = match &pooling.roles {
            Some(only) if !pooling.is_session => format!("only {} can log in on the pooled ports", list(only)),
            _ => format!("it uses session pooling. For transaction pooling, {REMEDY}"),
        };
        findings.remarks.push(format!("{}: PgBouncer lacks the fix for {CVE}, so {effect}", hosts.join(", ")));
    }
    let capacity = sizes::max_connections(cluster, all) / 4 * 3;
    if clients > capacity {
        findings.refusals.push(Refusal {
            host: None,
            what: format!(
                "PgBouncer lacks the fix for {CVE} and would serve several roles with session pooling, which has room for \
                 {capacity} of its {clients} clients"
            ),
            help: REMEDY.to_owned(),
        });
    }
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
         autocommit mode. A database that is created from template0 can be used there \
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
