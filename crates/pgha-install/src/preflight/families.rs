//! Checks that a host's addresses suit the families that the cluster uses.

use pgha_inventory::model::{Cluster, Host};
use pgha_inventory::network::Families;

use crate::host::facts::Facts;
use crate::roles::descriptor::Findings;

pub(super) fn check(cluster: &Cluster, host: &Host, facts: &Facts, findings: &mut Findings) {
    let own = || facts.devices.iter().map(|device| device.address.addr()).filter(|address| !address.is_loopback());
    match host.cluster_address.ip() {
        None if own().next().is_some() && own().all(|address| address.is_ipv6()) && cluster.hosts.len() > 1 => {
            findings.refuse(
                host,
                format!("the cluster address {} is a host name, but this host has only IPv6", host.cluster_address),
                "set `cluster_address` to an IPv6 address for all hosts",
            );
        }
        Some(address) if cluster.families == Families::Ipv6 => {
            if !facts.has_ipv6() {
                let help = "enable it (sysctl net.ipv6.conf.all.disable_ipv6), or use IPv4 cluster addresses";
                findings.refuse(host, format!("IPv6 is disabled, but the cluster address is {address}"), help);
            } else if let Some(source) = facts.ipv6_source.filter(|source| *source != address) {
                findings.refuse(
                    host,
                    format!("it connects to the other hosts from {source}, but they admit only {address}"),
                    format!(
                        "use {source} as `cluster_address` if it is permanent, or set {address} as the route's \
                         preferred source address: see docs/guides/install.md#ipv6"
                    ),
                );
            }
        }
        _ => {}
    }
    for name in &facts.ipv6_names {
        findings.remarks.push(format!(
            "{}: {name} resolves to an IPv6 address first, so archiving and replication can fail: \
             set `cluster_address` to an IPv4 address for all hosts",
            host.name
        ));
    }
    if cluster.families == Families::Ipv6Clients && !facts.has_ipv6() {
        findings.remarks.push(format!("{}: IPv6 is disabled, so its services listen only on IPv4", host.name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::facts::Device;

    fn findings(addresses: [&str; 2], own: &[&str], source: Option<&str>) -> String {
        let [first, second] = addresses;
        let text = format!(
            "cluster.ipv6 = true\nhosts = [{{ name = 'a', address = '{first}', roles = ['postgres', 'zookeeper'] }}, \
             {{ name = 'b', address = '{second}', roles = ['archive'] }}]"
        );
        let cluster = pgha_inventory::parse("t", &text).unwrap();
        let device = |address: &&str| Device { name: "eth0".to_owned(), address: address.parse().unwrap() };
        let ipv6_source = source.map(|address| address.parse().unwrap());
        let facts = Facts { devices: own.iter().map(device).collect(), ipv6_source, ..Facts::default() };
        let mut findings = Findings::default();
        check(&cluster, &cluster.hosts[0], &facts, &mut findings);
        findings.refusals.into_iter().map(|it| format!("refused: {}", it.what)).chain(findings.remarks).collect()
    }

    #[test]
    fn a_host_must_connect_from_its_cluster_address() {
        let with = |source| findings(["fd00::1", "fd00::2"], &["fd00::1/64"], Some(source));
        assert_eq!(with("fd00::1"), "");
        assert!(with("fd00::abcd").starts_with("refused: it connects to the other hosts from fd00::abcd"));
    }

    #[test]
    fn a_host_without_ipv6_is_refused_only_if_the_hosts_need_it() {
        assert!(findings(["fd00::1", "fd00::2"], &["10.0.0.1/24"], None).starts_with("refused: IPv6 is disabled"));
        assert!(findings(["10.0.0.1", "10.0.0.2"], &["10.0.0.1/24"], None).starts_with("a: IPv6 is disabled"));
    }

    #[test]
    fn a_host_name_needs_ipv4() {
        assert!(findings(["a", "b"], &["127.0.0.1/8", "fd00::1/64"], None).contains("has only IPv6"));
        assert_eq!(findings(["a", "b"], &["10.0.0.1/24", "fd00::1/64"], None), "");
    }
}
