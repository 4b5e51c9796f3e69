//! The lines with which the source of an adoption admits the new hosts. They precede its own, and match no other address.

use pgha_core::config::REWIND_USER;
use pgha_inventory::Role;
use pgha_inventory::model::Cluster;
use pgha_inventory::network::Network;

use super::lines::Lines;
use super::rule::{Rule, list};

/// A balancer's clients get the cluster's rules, so that a `trust` rule of the source does not apply to them.
pub(crate) fn for_source(cluster: &Cluster, replication_user: &str) -> Vec<String> {
    let has_tls = cluster.adopt.as_ref().is_some_and(|adoption| adoption.tls);
    let networks = |role: Role| cluster.with(role).filter_map(|host| host.cluster_address.network());
    let member = |it: Network| format!("host replication,postgres {replication_user},{REWIND_USER} {it} scram-sha-256");
    let mut lines: Vec<String> = networks(Role::Postgres).map(member).collect();
    let Lines { superuser_rejections, superuser, pooler, balancers, operator, clients, .. } = Lines::of(cluster);
    let operator = if cluster.logins.hba_only { balancers } else { operator };
    let own = [superuser_rejections, superuser, pooler, operator, clients].concat();
    for balancer in networks(Role::Haproxy) {
        lines.extend(own.iter().filter_map(|line| narrow(&Rule::parse(line)?, balancer, has_tls)));
        lines.push(format!("host all,replication all {balancer} reject"));
    }
    lines.dedup();
    lines
}

fn narrow(rule: &Rule, balancer: Network, has_tls: bool) -> Option<String> {
    let applies = rule.network().map_or(rule.address == "samenet", |network| network.contains(balancer));
    let kind = match rule.kind.as_str() {
        "hostssl" if !has_tls => "host",
        "hostnossl" if !has_tls && rule.rejects() => return None,
        kind => kind,
    };
    // Options can contain secrets, and refer to files that the source lacks.
    let method = if rule.accepts_password() { rule.method.as_str() } else { "reject" };
    applies.then(|| format!("{kind} {} {} {balancer} {method}", list(&rule.databases), list(&rule.users)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_applies_only_to_the_balancer_and_keeps_its_names() {
        let balancer = Network::parse("192.0.2.9").unwrap();
        let narrowed = |line: &str| narrow(&Rule::parse(line).unwrap(), balancer, false);
        assert_eq!(
            narrowed(r#"hostssl "all",b +"a b" 192.0.2.0/24 md5"#).unwrap(),
            r#"host "all",b +"a b" 192.0.2.9/32 md5"#
        );
        assert_eq!(narrowed("host all ada all ldap ldapbindpasswd=x").unwrap(), "host all ada 192.0.2.9/32 reject");
        assert_eq!(narrowed("host all all 10.0.0.0/8 md5"), None);
        assert_eq!(narrowed("local all all peer"), None);
    }
}
