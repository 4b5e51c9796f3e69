//! Which clients a balancer accepts. PostgreSQL cannot decide that: it sees only the balancer's address.

use std::collections::{BTreeMap, BTreeSet};

use pgha_inventory::Role;
use pgha_inventory::model::Host;
use pgha_inventory::network::{Family, Network};

use super::names::CLIENTS_MAP;
use crate::resource::{File, MARK};
use crate::roles::addresses::Addresses;
use crate::roles::blueprint::HostContext;
use crate::roles::clients::{locked_out, networks};
use crate::roles::postgres::hba;

type Map = BTreeMap<Network, bool>;

/// `installed`: the host runs pgha's HAProxy already.
pub(super) fn file(context: &HostContext<'_>, installed: bool) -> File {
    let map = wanted(Addresses { cluster: context.cluster, all: context.all }, context.host);
    let line =
        |(network, allowed): (&Network, &bool)| format!("{network} {}\n", if *allowed { "allow" } else { "deny" });
    let lines: String = map.iter().map(line).collect();
    let file = File::public(CLIENTS_MAP, format!("# {MARK}: changes made here are undone by its next run.\n{lines}"));
    let before = context.facts.files.get(CLIENTS_MAP).and_then(|file| file.text.as_deref());
    let before = before.map_or_else(|| Map::from([(Family::Ipv4.everywhere(), true)]), parse);
    let ports = [context.cluster.haproxy.port, context.cluster.haproxy.read_port];
    let connected = locked_out(context.facts, &ports, |it| allows(&before, it) && !allows(&map, it));
    let connected = connected.map(|text| format!("; it {text}")).unwrap_or_default();
    file.disturbs(newly_rejected(&before, &map).filter(|_| installed).map(|text| format!("{text}{connected}")))
}

pub(in crate::roles) fn wanted(addresses: Addresses<'_>, balancer: &Host) -> Map {
    let cluster = addresses.cluster;
    if cluster.logins.hba_only {
        return hba::accepted(cluster, balancer);
    }
    let mut clients = networks(addresses, balancer);
    clients.extend(hba::admitted(cluster));
    let blocked = hba::blocked(cluster);
    clients.retain(|network| !blocked.iter().any(|blocked| blocked.contains(*network)));
    let superuser = addresses.networks(&cluster.superuser);
    // Otherwise these networks would gain nothing but the use of other roles.
    if addresses.covers(&superuser, balancer) {
        clients.extend(superuser);
    }
    let mut map: Map = clients.into_iter().map(|network| (network, true)).collect();
    map.extend(blocked.into_iter().map(|network| (network, false)));
    // The installer verifies the balancer from the primary.
    let own = cluster.with(Role::Postgres).chain([balancer]).flat_map(|host| addresses.of(host));
    for network in own.chain(cluster.families.loopback()) {
        if !allows(&map, network) {
            map.insert(network, true);
        }
    }
    // Without a match in a client's own family, HAProxy tries the other one, with IPv4-mapped and 6to4 addresses.
    for network in cluster.families.everywhere().filter(|_| cluster.families.has_ipv6()) {
        map.entry(network).or_insert(false);
    }
    map
}

fn parse(text: &str) -> Map {
    let entry = |line: &str| {
        line.split_once(' ').and_then(|(network, verdict)| Some((Network::parse(network)?, verdict == "allow")))
    };
    text.lines().filter_map(entry).collect()
}

fn allows(map: &Map, network: Network) -> bool {
    // Of the networks that contain another, the narrowest sorts last.
    map.iter().rfind(|(entry, _)| entry.contains(network)).is_some_and(|(_, allowed)| *allowed)
}

/// Describes the clients that `before` accepted and `after` rejects.
fn newly_rejected(before: &Map, after: &Map) -> Option<String> {
    let list = |networks: Vec<&Network>| networks.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let entries: BTreeSet<&Network> = before.keys().chain(after.keys()).collect();
    let lost: Vec<&Network> = entries.into_iter().filter(|it| allows(before, **it) && !allows(after, **it)).collect();
    if lost.contains(&&Family::Ipv4.everywhere()) {
        let allowed = after.iter().filter_map(|(network, allowed)| allowed.then_some(network)).collect();
        return Some(format!("HAProxy will refuse clients outside {} (postgres.clients)", list(allowed)));
    }
    (!lost.is_empty()).then(|| format!("HAProxy will refuse clients from {}", list(lost)))
}
