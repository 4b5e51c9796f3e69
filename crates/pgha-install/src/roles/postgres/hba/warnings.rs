//! Warns of inventory rules that have no effect, or an unexpected one.

use std::collections::{BTreeMap, BTreeSet};

use pgha_core::config::{REPLICATION_USER, REWIND_USER, SUPERUSER};
use pgha_inventory::Role;
use pgha_inventory::model::Cluster;
use pgha_inventory::network::Network;

use super::lines::{LOCAL_SUPERUSER, Lines, blocked};
use super::proxied::accepted;
use super::rule::Rule;
use crate::host::facts::Facts;
use crate::roles::addresses::Addresses;
use crate::roles::blueprint::Blueprint;

/// One warning for each rule in `postgres.hba` or `postgres.superuser` that will not work as it appears to.
pub fn access_warnings(blueprint: &Blueprint, all: &BTreeMap<String, Facts>) -> Vec<String> {
    warnings(&blueprint.cluster, all)
}

fn warnings(cluster: &Cluster, all: &BTreeMap<String, Facts>) -> Vec<String> {
    if cluster.logins.hba_only {
        return refused_networks(cluster).into_iter().collect();
    }
    let addresses = Addresses { cluster, all };
    let mut warnings = Vec::new();
    let covered = balancers_in(addresses, &addresses.networks(&cluster.superuser));
    if !covered.is_empty() {
        warnings.push(format!(
            "postgres.superuser includes HAProxy on {covered}: every client that HAProxy accepts can try to log in as postgres"
        ));
    }
    let lines = Lines::of(cluster);
    let mut earlier: Vec<Rule> = Rule::parse(LOCAL_SUPERUSER).into_iter().collect();
    for (lines, is_operators) in
        [(&lines.superuser_rejections, true), (&lines.superuser, false), (&lines.operator, true)]
    {
        for rule in lines.iter().filter_map(|line| Rule::parse(line)) {
            if is_operators {
                let warn = |text| format!("postgres.hba: `{}` {text}", rule.line);
                match earlier.iter().find(|earlier| earlier.shadows(&rule)) {
                    Some(first) => warnings.push(warn(format!("has no effect: `{}` comes first", first.line))),
                    None => warnings
                        .extend(exemption(addresses, &rule).into_iter().chain(proxied(addresses, &rule)).map(warn)),
                }
            }
            earlier.push(rule);
        }
    }
    warnings.extend(lines.last.iter().filter_map(|line| Rule::parse(line)).map(|rule| {
        let harm = if rule.rejects() { "be rejected" } else { "get in without a password" };
        format!("postgres.hba: `{}` has no effect on postgres.clients and HAProxy, because all of HAProxy's clients would {harm}", rule.line)
    }));
    warnings
}

/// The networks that a rule admits and HAProxy does not.
fn refused_networks(cluster: &Cluster) -> Option<String> {
    let maps: Vec<_> = cluster.with(Role::Haproxy).map(|host| accepted(cluster, host)).collect();
    let rules = cluster.hba.iter().filter_map(|line| Rule::parse(line));
    let networks = rules.filter(|it| !it.rejects() && !it.is_for_replication()).filter_map(|it| it.network());
    let networks = networks.map(|it| if it == Network::All { cluster.families.internal().everywhere() } else { it });
    let refused: BTreeSet<Network> = networks.filter(|it| maps.iter().any(|map| map.get(it) == Some(&false))).collect();
    let refused: Vec<String> = refused.iter().map(ToString::to_string).collect();
    (!refused.is_empty()).then(|| {
        format!(
            "postgres.hba: HAProxy refuses {}, where the rules admit less than for postgres.proxied_clients",
            refused.join(", ")
        )
    })
}

fn balancers_in(addresses: Addresses<'_>, networks: &BTreeSet<Network>) -> String {
    let covered = addresses.cluster.with(Role::Haproxy).filter(|host| addresses.covers(networks, host));
    covered.map(|host| host.name.as_str()).collect::<Vec<_>>().join(", ")
}

/// pgha's own roles, for which earlier lines decide.
fn exemption(addresses: Addresses<'_>, rule: &Rule) -> Option<String> {
    if !rule.rejects() || rule.is_local() || rule.rejects_only_superuser() {
        return None;
    }
    if rule.names_user(REWIND_USER) || rule.names_user(REPLICATION_USER) || rule.is_for_replication() {
        return Some("does not apply to replication and rewind between the members".to_owned());
    }
    let superuser = addresses.networks(&addresses.cluster.superuser);
    let overlaps = rule.network().is_some_and(|network| superuser.iter().any(|other| other.overlaps(network)));
    (overlaps && (rule.is_for_all_users() || rule.names_user(SUPERUSER))).then(|| {
        "does not apply to postgres from the networks in postgres.superuser; add a rule that names only postgres"
            .to_owned()
    })
}

/// PostgreSQL sees the balancer's address in place of the client's.
fn proxied(addresses: Addresses<'_>, rule: &Rule) -> Option<String> {
    let cluster = addresses.cluster;
    if rule.is_local() || rule.is_only_for(&[REPLICATION_USER, REWIND_USER]) || cluster.with(Role::Haproxy).count() == 0
    {
        return None;
    }
    // `initdb` writes such rules, and they are plainly meant for clients on the member itself.
    if !rule.rejects() && rule.network().is_some_and(Network::is_loopback) {
        return None;
    }
    if rule.network().is_some_and(|network| !cluster.families.serves(network)) {
        return Some("has no effect, because no service listens on IPv6 (cluster.ipv6)".to_owned());
    }
    let covered = balancers_in(addresses, &addresses.matched_by(&rule.address));
    let is_for_all = rule.is_catch_all(cluster.families);
    if covered.is_empty() && !is_for_all {
        let remedy =
            if rule.rejects() { "reject the role from `all`, or narrow postgres.clients" } else { "connect directly" };
        // HAProxy itself enforces such a rule.
        let is_enforced = blocked(cluster).iter().any(|network| rule.network() == Some(*network));
        return (!is_enforced).then(|| {
            format!("does not apply through HAProxy, where PostgreSQL sees HAProxy's address instead of the client's: {remedy}")
        });
    }
    (rule.rejects() && !is_for_all)
        .then(|| format!("includes HAProxy on {covered}, so it applies to clients from every network"))
}
