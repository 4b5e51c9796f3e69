//! A packet filter that lets in only whom the roles of a host need, in a table of our own.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::blueprint::HostContext;
use super::steps::{Phase, StepBuilder};
use crate::inventory::Role;
use crate::inventory::model::{
    Archive, Cluster, PGBACKREST_PORT, REST_PORT, ZOOKEEPER_PEER_PORTS, ZOOKEEPER_PORT, ZOOKEEPER_TLS_PORT,
};
use crate::resource::{File, Unit};

const RULES: &str = "/etc/pgha/firewall.nft";
pub(crate) const UNIT: &str = "pgha-firewall.service";
/// The rules, and what loads them.
pub(crate) const RESOURCES: [&str; 2] = ["file /etc/pgha/firewall.nft", "unit pgha-firewall.service"];

/// A port, and who may reach it.
struct Door {
    port: u16,
    /// Addresses and networks. A word, such as `samenet`, stands for who knows whom.
    open_to: BTreeSet<String>,
}

/// Adds it, where the inventory asks for it.
pub(super) fn add(context: &HostContext<'_>, steps: &mut StepBuilder) {
    if !context.cluster.firewall {
        return;
    }
    steps.packages(&["nftables"]);
    steps.file(File::public(RULES, rules(&doors(context))).checked_by("nft --check --file \"$new\""));
    steps.file(File::public(
        format!("/etc/systemd/system/{UNIT}"),
        include_str!("../../../../units/systemd/system/pgha-firewall.service"),
    ));
    steps.add(Phase::Services, Unit::new(UNIT).reload_on([RULES]));
}

fn doors(context: &HostContext<'_>) -> Vec<Door> {
    let (cluster, host) = (context.cluster, context.host);
    let members = addresses(cluster, Role::Postgres);
    let balancers = addresses(cluster, Role::Haproxy);
    let servers = addresses(cluster, Role::Zookeeper);
    let looked_at: BTreeSet<String> = cluster.haproxy.stats_networks.iter().cloned().collect();
    let clients: BTreeSet<String> = cluster.clients.iter().chain(&cluster.superuser).cloned().collect();
    let mut doors = Vec::new();
    let mut open = |port: u16, to: &[&BTreeSet<String>]| {
        doors.push(Door { port, open_to: to.iter().flat_map(|set| set.iter().cloned()).collect() });
    };
    if host.has(Role::Postgres) {
        open(cluster.port, &[&members, &balancers, &clients]);
        open(REST_PORT, &[&members, &balancers, &looked_at, &cluster.rest.allowlist.iter().cloned().collect()]);
    }
    if host.has(Role::Zookeeper) {
        for port in [ZOOKEEPER_PORT, ZOOKEEPER_TLS_PORT] {
            open(port, &[&members]);
        }
        for port in [ZOOKEEPER_PEER_PORTS.0, ZOOKEEPER_PEER_PORTS.1] {
            open(port, &[&servers]);
        }
    }
    if matches!(cluster.archive, Archive::Pgbackrest { .. }) && (host.has(Role::Postgres) || host.has(Role::Archive)) {
        open(PGBACKREST_PORT, &[&members, &addresses(cluster, Role::Archive)]);
    }
    if host.has(Role::Haproxy) {
        let ports = &cluster.haproxy;
        for port in [ports.port, ports.read_port] {
            open(port, &[&members, &clients]);
        }
        open(ports.stats_port, &[&looked_at]);
    }
    doors
}

fn addresses(cluster: &Cluster, role: Role) -> BTreeSet<String> {
    cluster.with(role).map(|host| host.cluster_address.clone()).collect()
}

/// The table anew, as a whole.
fn rules(doors: &[Door]) -> String {
    let mut text = "# Managed by pgha-install: changes made here are undone by its next run.\n\
                    table inet pgha\ndelete table inet pgha\ntable inet pgha {\n    chain input {\n        \
                    type filter hook input priority filter; policy accept;\n        \
                    ct state established,related accept\n        iifname \"lo\" accept\n"
        .to_owned();
    for Door { port, open_to } in doors {
        let is_v6 = |from: &&String| {
            from.split('/').next().and_then(|ip| ip.parse().ok()).is_some_and(|ip: IpAddr| ip.is_ipv6())
        };
        // Postgres knows its own networks better than this table.
        if open_to.contains("samenet") {
            continue;
        }
        let (new, old): (Vec<&String>, Vec<&String>) = open_to.iter().partition(is_v6);
        for (family, list) in [("ip", old), ("ip6", new)] {
            for from in list {
                text.push_str(&format!("        tcp dport {port} {family} saddr {from} accept\n"));
            }
        }
        text.push_str(&format!("        tcp dport {port} drop\n"));
    }
    text + "    }\n}\n"
}
