//! Divides all logins and addresses into classes that no rule tells apart, so that one member can stand for each.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

use super::catalog::{Catalog, Login, Role};
use super::rule::Rule;

/// Positions in each of several lists of rules.
type Positions = Vec<Vec<usize>>;

/// The logins that match the same rules, by roles of the same kind.
pub(super) struct Class<'a> {
    pub(super) login: Login<'a>,
    pub(super) matching: Positions,
}

pub(super) fn logins<'a>(catalog: &'a Catalog, lists: &[&[Rule]]) -> Vec<Class<'a>> {
    let all: Positions = lists.iter().map(|rules| (0..rules.len()).collect()).collect();
    let keep = |positions: &Positions, test: &dyn Fn(&Rule) -> bool| -> Positions {
        let of_list = |(positions, rules): (&Vec<usize>, &&[Rule])| -> Vec<usize> {
            positions.iter().copied().filter(|at| test(&rules[*at])).collect()
        };
        positions.iter().zip(lists).map(of_list).collect()
    };
    let mut databases: BTreeMap<Positions, Vec<&str>> = BTreeMap::new();
    for name in &catalog.databases {
        let positions = keep(&all, &|rule| rule.matches_database(Some(name), None, catalog));
        databases.entry(positions).or_default().push(name);
    }
    let kind = |role: &Role| (role.is_superuser, role.replicates, role.password);
    let mut roles = BTreeMap::new();
    for role in &catalog.roles {
        // `sameuser` and `samerole` set these databases apart from their classes.
        let own = role.groups.iter().chain([&role.name]).filter(|name| catalog.databases.contains(*name));
        let own: Vec<(&str, bool)> = own.map(|name| (name.as_str(), *name == role.name)).collect();
        roles.entry((kind(role), keep(&all, &|rule| rule.matches_role(role, catalog)), own)).or_insert(role);
    }
    let mut classes = BTreeMap::new();
    for ((kind, positions, own), role) in roles {
        let others = databases.values().filter_map(|names| names.iter().copied().find(|it| !role.is_member_of(it)));
        let names = own.into_iter().map(|(name, _)| name).chain(others).map(Some);
        for database in names.chain(role.replicates.then_some(None)) {
            let matching = keep(&positions, &|rule| rule.matches_database(database, Some(role), catalog));
            classes.entry((kind, database.is_none(), matching)).or_insert(Login { role, database });
        }
    }
    classes.into_iter().map(|((_, _, matching), login)| Class { login, matching }).collect()
}

/// One address of each range between the bounds of the networks.
pub(super) fn addresses(networks: impl IntoIterator<Item = IpNet>) -> Vec<IpAddr> {
    let loopback = [IpNet::new_assert(Ipv4Addr::LOCALHOST.into(), 8), IpAddr::from(Ipv6Addr::LOCALHOST).into()];
    let mut starts = BTreeSet::from([IpAddr::from(Ipv4Addr::UNSPECIFIED), Ipv6Addr::UNSPECIFIED.into()]);
    for network in networks.into_iter().chain(loopback) {
        starts.insert(network.network());
        starts.extend(next(network.broadcast()));
    }
    // The first address of a network is a poor example of a client.
    let example = |start: &IpAddr| next(*start).filter(|it| !starts.contains(it)).unwrap_or(*start);
    starts.iter().map(example).filter(|address| !address.is_unspecified()).collect()
}

fn next(address: IpAddr) -> Option<IpAddr> {
    match address {
        IpAddr::V4(address) => address.to_bits().checked_add(1).map(|bits| Ipv4Addr::from_bits(bits).into()),
        IpAddr::V6(address) => address.to_bits().checked_add(1).map(|bits| Ipv6Addr::from_bits(bits).into()),
    }
}
