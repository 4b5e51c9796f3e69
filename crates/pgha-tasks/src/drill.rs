//! Isolates a host for a drill.
//!
//! The addresses are elements of nftables sets with a timeout, so the kernel ends the isolation by itself, and a reboot does too.
//! The empty tables that remain match nothing.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr, ToSocketAddrs as _};

use pgha_commands::Failure;
use pgha_commands::drill::{Isolate, Partition};

use crate::system::{files, program};

const TABLE: &str = "inet pgha_drill";
const ARP_TABLE: &str = "netdev pgha_drill";

pub(crate) fn isolate(request: &Isolate) -> Result<(), Failure> {
    let mut nft = program::new("nft");
    nft.args(matches!(request, Isolate::Check(_)).then_some("--check")).args(["--file", "-"]);
    let transaction = match request {
        Isolate::Check(partition) | Isolate::Begin(partition) => {
            let keepalived = partition.keepalived.exists().then(|| files::read_text(&partition.keepalived));
            rules(partition, &resolve(&partition.peers)?, keepalived.transpose()?.as_deref())?
        }
        Isolate::End => {
            let tables = program::run(program::new("nft").args(["list", "tables"]))?;
            [TABLE, ARP_TABLE].into_iter().filter(|table| tables.contains(table)).map(delete).collect()
        }
    };
    program::feed(&mut nft, transaction.as_bytes()).map(drop)
}

/// A host name stands for its IPv4 addresses.
fn resolve(peers: &[String]) -> Result<BTreeSet<IpAddr>, Failure> {
    let mut addresses = BTreeSet::new();
    for peer in peers {
        let found = (peer.as_str(), 0).to_socket_addrs();
        let found = found.map_err(|error| Failure::new(format!("cannot resolve {peer}")).because(error))?;
        addresses.extend(found.map(|it| it.ip()).filter(|it| it.is_ipv4() || peer.parse::<Ipv6Addr>().is_ok()));
    }
    Ok(addresses)
}

fn delete(table: &str) -> String {
    format!("table {table} {{}}\ndelete table {table}\n")
}

/// One transaction, so that the rules never exist without their timeout.
fn rules(partition: &Partition, peers: &BTreeSet<IpAddr>, keepalived: Option<&str>) -> Result<String, Failure> {
    let (ip, kind) = if peers.iter().any(IpAddr::is_ipv6) { ("ip6", "ipv6_addr") } else { ("ip", "ipv4_addr") };
    let set = |name: &str, addresses: &BTreeSet<IpAddr>| {
        let elements: Vec<_> = addresses.iter().map(|it| format!("{it} timeout {}s", partition.seconds)).collect();
        format!("set {name} {{ type {kind}; flags timeout; elements = {{ {} }}; }}", elements.join(", "))
    };
    let ssh = partition.ssh_ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", ");
    let mut matches = vec![format!("tcp sport != {{ {ssh} }} tcp dport != {{ {ssh} }}")];
    let mut transaction = delete(TABLE);
    if let Some(config) = keepalived {
        let unknown = || Failure::new(format!("{} names no virtual IP", partition.keepalived.display()));
        let (router, address, interface) = virtual_ip(config).ok_or_else(unknown)?;
        matches.push(format!("meta l4proto 112 @th,8,8 {router}"));
        // Without VRRP the host claims the address, and clients are not among the peers, so it must not announce it either.
        // keepalived sends ARP through a packet socket, which only the egress hook sees.
        let announcement = match address {
            IpAddr::V4(_) => "arp saddr ip @virtual_ip",
            IpAddr::V6(_) => "ip6 saddr @virtual_ip icmpv6 type nd-neighbor-advert",
        };
        let egress = format!("type filter hook egress device \"{interface}\" priority 0;\n{announcement} drop");
        let set = set("virtual_ip", &[address].into());
        transaction
            .extend([delete(ARP_TABLE), format!("table {ARP_TABLE} {{\n{set}\nchain egress {{\n{egress}\n}}\n}}\n")]);
    }
    let chain = |hook: &str, device: &str, peer: &str| {
        let drops: Vec<_> = matches.iter().map(|it| format!("{ip} {peer} @peers {it} drop\n")).collect();
        format!("chain {hook} {{\ntype filter hook {hook} priority -300;\n{device} lo accept\n{}}}", drops.concat())
    };
    let (input, output) = (chain("input", "iif", "saddr"), chain("output", "oif", "daddr"));
    Ok(format!("{transaction}table {TABLE} {{\n{}\n{input}\n{output}\n}}\n", set("peers", peers)))
}

/// The router ID, the address and its interface in pgha's `keepalived.conf`.
fn virtual_ip(config: &str) -> Option<(u8, IpAddr, &str)> {
    let router = config.lines().find_map(|line| line.trim().strip_prefix("virtual_router_id "))?;
    let (network, interface) = config.lines().find_map(|line| line.trim().split_once(" dev "))?;
    Some((router.parse().ok()?, network.split('/').next()?.parse().ok()?, interface))
}
