//! The balancers under `postgres.hba_only`.
//!
//! PostgreSQL sees one address for all clients of a balancer, and gives it the rules of `postgres.proxied_clients`. HAProxy
//! accepts only the networks whose own rules admit at least as much, so no client gains a login by going through it.

use std::collections::BTreeMap;

use pgha_behavior::logins::{self, Password};
use pgha_core::postgres::hba::fields;
use pgha_inventory::Role;
use pgha_inventory::model::{Cluster, Host};
use pgha_inventory::network::Network;

use super::rule::{Rule, list};

/// The lines for all balancers. They precede the operator's.
pub(super) fn sections(cluster: &Cluster) -> Vec<String> {
    let addresses = cluster.at_both_sites(Role::Haproxy).filter_map(|host| host.cluster_address.network());
    addresses.flat_map(|address| section(cluster, address)).collect()
}

fn section(cluster: &Cluster, balancer: Network) -> Vec<String> {
    let clients = cluster.logins.proxied_clients.map_or(balancer, Network::from);
    let rules = cluster.hba.iter().filter_map(|line| Rule::parse(line));
    let rules: Vec<Rule> = rules.filter(|rule| rule.network().is_some_and(|it| it.contains(clients))).collect();
    let with = |trust: &str| -> Vec<String> {
        let line = |rule: &Rule| {
            let options = fields(&rule.line).into_iter().skip(3).flatten();
            let options = options.filter(|it| it.text.contains('=') || it.text.starts_with('@'));
            let options: String = options.map(|it| format!(" {it}")).collect();
            let method = match rule.method.as_str() {
                // It would identify HAProxy.
                "ident" => "reject".to_owned(),
                "trust" if options.is_empty() => trust.to_owned(),
                method => format!("{method}{options}"),
            };
            format!("{} {} {} {balancer} {method}", rule.kind, list(&rule.databases), list(&rule.users))
        };
        rules.iter().map(line).chain([format!("host all,replication all {balancer} reject")]).collect()
    };
    // The programs on the balancer's host get these lines, too. They must not lose the need for a password.
    let trusting = with("trust");
    let is_trusted = grants(cluster, &parse(cluster, &cluster.hba), balancer, &parse(cluster, &trusting));
    if is_trusted { trusting } else { with(cluster.logins.method()) }
}

/// Whether HAProxy on this host accepts the clients of each network. The longest prefix decides.
pub(crate) fn accepted(cluster: &Cluster, balancer: &Host) -> BTreeMap<Network, bool> {
    let Some(address) = balancer.cluster_address.network() else { return BTreeMap::new() };
    let lines = [sections(cluster), cluster.hba.clone()].concat();
    let (rules, proxied) = (parse(cluster, &lines), parse(cluster, &section(cluster, address)));
    let networks = lines.iter().filter_map(|line| Rule::parse(line)?.network());
    let networks = networks.filter(|it| *it != Network::All && !it.is_loopback() && cluster.families.serves(*it));
    let verdict = |network| (network, grants(cluster, &rules, network, &proxied));
    // The host's own programs could as well connect directly.
    let own = cluster.families.loopback().chain([address]).map(|network| (network, true));
    networks.chain(cluster.families.everywhere()).map(verdict).chain(own).collect()
}

/// Whether HAProxy on `balancer` accepts connections from another of the cluster's hosts.
pub(crate) fn accepts(cluster: &Cluster, balancer: &Host, client: &Host) -> bool {
    let is_accepted = |address: Network| {
        // Of the networks that contain another, the narrowest sorts last.
        accepted(cluster, balancer)
            .into_iter()
            .rfind(|(it, _)| it.contains(address))
            .is_some_and(|(_, verdict)| verdict)
    };
    !cluster.logins.hba_only || client.cluster_address.network().is_some_and(is_accepted)
}

/// Whether the clients at `address` certainly get what `line` admits.
pub(super) fn admits(cluster: &Cluster, address: Network, line: &str) -> bool {
    let lines = [sections(cluster), cluster.hba.clone()].concat();
    grants(cluster, &parse(cluster, &lines), address, &parse(cluster, &[line.to_owned()]))
}

fn parse(cluster: &Cluster, lines: &[String]) -> Vec<logins::Rule> {
    logins::Rule::parse_all(lines, cluster.version)
}

fn grants(cluster: &Cluster, rules: &[logins::Rule], network: Network, wanted: &[logins::Rule]) -> bool {
    let passwords: &[Password] =
        if cluster.logins.md5_passwords { &[Password::Scram, Password::Md5] } else { &[Password::Scram] };
    matches!(network, Network::Cidr(network) if logins::grants(rules, network, wanted, passwords))
}
