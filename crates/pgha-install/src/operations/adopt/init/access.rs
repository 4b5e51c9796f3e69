//! Translates `pg_hba.conf` into `hba` of `[postgres]`, which then decides alone, so that the same clients get in.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use pgha_behavior::logins::{Listen, Reported};
use pgha_core::postgres::hba;
use pgha_core::postgres::version::PgVersion;
use pgha_inventory::network::{Family, Network};

use super::authentication::Authentication;
use super::draft::{Kind, Notes, Section};
use crate::operations::adopt::source::ServerFacts;

const WITH_PASSWORD: [&str; 3] = ["scram-sha-256", "md5", "password"];
/// Clients of other hosts.
const REMOTE_IPV4: IpAddr = IpAddr::V4(Ipv4Addr::BROADCAST);
const REMOTE_IPV6: IpAddr = IpAddr::V6(Ipv6Addr::from_bits(u128::MAX));

/// One translated rule.
struct Line {
    kind: String,
    /// The fields for databases and users.
    names: String,
    address: Option<String>,
    /// With its options.
    method: String,
}

impl Line {
    fn text(&self) -> String {
        let address = self.address.as_ref().map(|address| format!("{address} ")).unwrap_or_default();
        format!("{} {} {address}{}", self.kind, self.names, self.method)
    }

    fn network(&self) -> Option<Network> {
        self.address.as_deref().and_then(network)
    }

    /// Whether it admits clients of other hosts.
    fn is_remote(&self) -> bool {
        let is_own = |address: &str| address == "localhost" || network(address).is_some_and(Network::is_loopback);
        self.method != "reject" && self.address.as_deref().is_some_and(|address| !is_own(address))
    }
}

fn network(address: &str) -> Option<Network> {
    if address == "all" { Some(Network::All) } else { Network::parse(address) }
}

/// Sets the keys of `[postgres]`, and returns whether the cluster must listen on IPv6. `given` are the networks of `--clients`.
pub(super) fn translate(
    source: &ServerFacts,
    given: &[String],
    version: PgVersion,
    in_place: bool,
    section: &mut Section,
    notes: &mut Notes,
) -> bool {
    let (postgres, has_tls) = (&source.postgres, source.setting("ssl") == "on");
    let listen = Listen::parse(source.setting("listen_addresses"), &postgres.interfaces);
    let authentication = Authentication::of(postgres, version);
    let mut lines = Vec::new();
    for rule in postgres.hba.iter().filter(|rule| !rule.is_invalid()) {
        // The cluster has TLS, which must neither revive a rule nor get a client past one.
        let kind = match rule.kind.as_str() {
            "hostssl" if !has_tls => continue,
            "hostnossl" if !has_tls => "host",
            kind => kind,
        };
        let line = |names: &str, address: Option<String>, method: &str| Line {
            kind: kind.to_owned(),
            names: names.to_owned(),
            address,
            method: method.to_owned(),
        };
        let is_valid = |names: &str, method: &str| {
            let text = line(names, rule.network(), method).text();
            !text.contains(['\n', '\0']) && hba::check(&text, version).is_ok()
        };
        let names = Some(rule.names()).filter(|it| is_valid(it, "reject"));
        let method = authentication.method(rule).filter(|it| names.as_ref().is_some_and(|names| is_valid(names, it)));
        if method.is_none() {
            notes.add(
                Kind::Untranslated,
                format!("{} ({}) may need secrets or files of its host; it became `reject`", rule.place, rule.method),
                "restore its method and options in postgres.hba",
            );
        }
        // Without the rule, its clients would fall through to a later one.
        let (names, method) = (names.as_deref().unwrap_or("all all"), method.as_deref().unwrap_or("reject"));
        let addresses = addresses(rule, &postgres.interfaces, in_place);
        let addresses = addresses.into_iter().flat_map(|address| reachable(address, &listen));
        lines.extend(addresses.map(|address| line(names, address, method)));
    }
    let has_ipv6 = postgres.interfaces.iter().any(|it| it.addr().is_ipv6() && !it.addr().is_loopback());
    let is_for_ipv6 = |line: &Line| match line.network() {
        Some(network) if network.is_unbounded() => network.overlaps(Family::Ipv6.everywhere()),
        Some(network) => Family::Ipv6.everywhere().contains(network),
        None => true,
    };
    let mut ipv6 =
        has_ipv6 && listen.serves(REMOTE_IPV6) && lines.iter().any(|line| line.is_remote() && is_for_ipv6(line));
    // An exception for programs on the server itself must not open plaintext to the network.
    let allows_plaintext = !has_tls || lines.iter().any(|line| line.is_remote() && line.kind != "hostssl");
    let mut proxied = proxied(&lines, ipv6);
    let mut lines: Vec<String> = lines.iter().map(Line::text).collect();

    let kind = if allows_plaintext { "host" } else { "hostssl" };
    for (index, text) in given.iter().enumerate() {
        lines.extend([format!("host all postgres {text} reject"), format!("{kind} all all {text} md5")]);
        ipv6 |= network(text).is_some_and(|it| Family::Ipv6.everywhere().contains(it));
        proxied = network(text).filter(|_| index == 0).or(proxied);
    }
    // Members listen on all addresses.
    let loopback = [Some(Family::Ipv4), ipv6.then_some(Family::Ipv6)].into_iter().flatten().map(Family::loopback);
    let closed = loopback.filter(|network| !listen.serves(network.addr()));
    let lines: Vec<String> = closed.map(|it| format!("host all,replication all {it} reject")).chain(lines).collect();

    section.set("tls", if allows_plaintext { "allow" } else { "require" });
    section.set("hba_only", true);
    section.set_some("proxied_clients", proxied.map(|network| network.to_string()));
    if let Some(network) = proxied {
        let what = format!("HAProxy's clients, and other programs on its hosts, get the rules for {network}");
        notes.add(Kind::Difference, what, "if the applications are elsewhere, change postgres.proxied_clients");
    }
    authentication.translate(&lines, section, notes);
    section.set_list("hba", lines);
    ipv6
}

/// `samenet`, and on other hosts `samehost`, would come to mean other clients.
fn addresses(rule: &Reported, interfaces: &[IpNet], in_place: bool) -> Vec<Option<String>> {
    let mut networks: Vec<IpNet> = match rule.address.as_deref() {
        Some("samenet") => interfaces.iter().map(IpNet::trunc).collect(),
        Some("samehost") if !in_place => interfaces.iter().map(|it| it.addr().into()).collect(),
        _ => return vec![rule.network()],
    };
    networks.sort();
    networks.dedup();
    networks.iter().map(|network| Some(network.to_string())).collect()
}

/// Leaves out the IPv4 clients of other hosts if the source does not listen for them.
fn reachable(address: Option<String>, listen: &Listen) -> Vec<Option<String>> {
    let Some(text) = address.as_deref().filter(|_| !listen.serves(REMOTE_IPV4)) else { return vec![address] };
    let ipv6 = if listen.serves(REMOTE_IPV6) { Family::Ipv6.everywhere() } else { Family::Ipv6.loopback().into() };
    let served = [Family::Ipv4.loopback().into(), ipv6];
    match network(text) {
        Some(own) => {
            let shared = served.into_iter().filter(|it| it.overlaps(own));
            shared.map(|it| Some(if it.contains(own) { own } else { it }.to_string())).collect()
        }
        None if text == "localhost" || listen.serves(REMOTE_IPV6) => vec![address],
        None if text == "samehost" => vec![Some("localhost".to_owned())],
        None => Vec::new(),
    }
}

/// The network in which the applications most likely are. Rules for replication would keep other networks from HAProxy.
fn proxied(lines: &[Line], ipv6: bool) -> Option<Network> {
    let is_for_replication = |line: &Line| line.names.starts_with("replication ");
    let rank = |line: &Line| {
        let network = match line.network()? {
            Network::All => Family::Ipv4.everywhere(),
            network @ Network::Cidr(_) => network,
        };
        let Network::Cidr(cidr) = network else { return None };
        if cidr.addr().is_ipv6() && !ipv6 {
            return None;
        }
        let replicates = |it: &Line| is_for_replication(it) && it.network().is_some_and(|it| it.contains(network));
        let rank = [
            line.is_remote(),
            cidr.prefix_len() < cidr.max_prefix_len(),
            WITH_PASSWORD.contains(&line.method.as_str()),
            line.names == "all all",
            line.names.ends_with(" all"),
            !lines.iter().any(replicates),
            cidr.addr().is_ipv4(),
        ];
        Some((rank, std::cmp::Reverse(cidr.prefix_len()), std::cmp::Reverse(network)))
    };
    let admitting = lines.iter().filter(|line| line.method != "reject" && !is_for_replication(line));
    admitting.filter_map(rank).max().map(|(_, _, network)| network.0)
}
