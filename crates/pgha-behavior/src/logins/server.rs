//! A server's answer to a login: the first rule that matches decides.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

use super::catalog::{Catalog, Login};
use super::method::Check;
use super::rule::{Address, Rule, Transport};

/// `pg_ident.conf`: the system users and roles of each map.
pub type Maps = BTreeMap<String, BTreeSet<(String, String)>>;

/// Where a login comes from.
#[derive(Debug, Clone, Copy)]
pub struct Client<'a> {
    /// How it is connected.
    pub transport: Transport,
    /// It has no meaning on the Unix socket.
    pub address: IpAddr,
    /// The host name of its address, in lower case.
    pub name: Option<&'a str>,
}

/// The addresses on which a server listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listen(Vec<IpAddr>);

impl Listen {
    /// Reads `listen_addresses`. A host name other than `localhost` stands for an unknown address of each of the host's families.
    pub fn parse(setting: &str, interfaces: &[IpNet]) -> Self {
        let unknown = |address: IpAddr| -> IpAddr {
            if address.is_ipv4() { Ipv4Addr::BROADCAST.into() } else { Ipv6Addr::from_bits(u128::MAX).into() }
        };
        let addresses = |entry: &str| -> Vec<IpAddr> {
            match entry.trim().trim_matches('"') {
                "" => Vec::new(),
                "*" => vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()],
                "localhost" => vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
                entry => entry.parse().map_or_else(
                    |_| interfaces.iter().map(IpNet::addr).filter(|it| !it.is_loopback()).map(unknown).collect(),
                    |address| vec![address],
                ),
            }
        };
        Self(setting.split(',').flat_map(addresses).collect())
    }

    /// Whether a client at this address can connect to one of them.
    pub fn serves(&self, client: IpAddr) -> bool {
        self.of_family(client).any(|own| own.is_unspecified() || own.is_loopback() == client.is_loopback())
    }

    pub(super) fn includes(&self, address: IpAddr) -> bool {
        self.of_family(address).any(|own| own.is_unspecified() || own == address)
    }

    fn of_family(&self, address: IpAddr) -> impl Iterator<Item = IpAddr> {
        self.0.iter().copied().filter(move |own| own.is_ipv4() == address.is_ipv4())
    }
}

/// What decides on logins to one PostgreSQL server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    pub(super) rules: Vec<Rule>,
    ssl: bool,
    pub(super) listen: Listen,
    pub(super) interfaces: Vec<IpNet>,
}

impl Server {
    /// `interfaces` are the host's addresses with their prefix lengths, for `samehost` and `samenet`.
    pub fn new(mut rules: Vec<Rule>, maps: &Maps, ssl: bool, listen_addresses: &str, interfaces: &[IpNet]) -> Self {
        // Two rules with a map are the same only if the map's lines are.
        for name in rules.iter_mut().filter_map(|rule| rule.options.get_mut("map")) {
            let lines = maps.get(name.as_str()).into_iter().flatten();
            *name = lines.map(|(user, role)| format!("{user} as {role}")).collect::<Vec<_>>().join(", ");
        }
        Self { rules, ssl, listen: Listen::parse(listen_addresses, interfaces), interfaces: interfaces.to_vec() }
    }

    /// Its rules, in their order.
    pub fn rules(&self) -> &[Rule] {
        &self.rules
    }

    /// Whether it offers TLS.
    pub fn has_tls(&self) -> bool {
        self.ssl
    }

    /// What it demands for one login.
    pub fn check(&self, login: Login<'_>, client: Client<'_>, catalog: &Catalog) -> Check {
        let rules = self.rules.iter().filter(|rule| {
            rule.matches_role(login.role, catalog) && rule.matches_database(login.database, Some(login.role), catalog)
        });
        self.first(rules, client).map_or(Check::Reject, |rule| rule.method(login.role.password).check)
    }

    /// The first of `rules` that matches the client. As in libpq, a client falls back to plaintext if the server has no TLS.
    pub(super) fn first<'r>(&self, mut rules: impl Iterator<Item = &'r Rule>, client: Client<'_>) -> Option<&'r Rule> {
        let transport = match client.transport {
            Transport::Socket => Transport::Socket,
            _ if !self.listen.serves(client.address) => return None,
            Transport::Tls if !self.ssl => Transport::Plain,
            transport => transport,
        };
        rules.find(|rule| rule.transports.contains(&transport) && self.matches(&rule.address, client))
    }

    fn matches(&self, address: &Address, client: Client<'_>) -> bool {
        match address {
            Address::Networks(networks) => networks.iter().any(|network| network.contains(&client.address)),
            Address::SameHost => self.interfaces.iter().any(|own| own.addr() == client.address),
            Address::SameNet => self.interfaces.iter().any(|own| own.contains(&client.address)),
            Address::Host(own) => {
                client.name.is_some_and(|name| name == own || (own.starts_with('.') && name.ends_with(own.as_str())))
            }
        }
    }

    /// Whether IPv6 clients of other hosts could reach its host.
    pub(super) fn has_ipv6(&self) -> bool {
        self.interfaces.iter().map(IpNet::addr).any(|it| it.is_ipv6() && !it.is_loopback())
    }
}
