//! Asks both sides about every class of logins on every port, and groups the differences by the rule that causes them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;
use pgha_core::config::SUPERUSER;

use super::catalog::{Catalog, Login};
use super::classes::{self, Class};
use super::method::{Check, Method, Password};
use super::ports::Balancer;
use super::rule::{Address, Rule, Transport};
use super::server::{Client, Server};
use crate::difference::Difference;

/// Two sides of a move.
#[derive(Debug, Clone, Copy)]
pub struct Comparison<'a> {
    /// Without pgha's own roles.
    pub catalog: &'a Catalog,
    /// The server that serves now.
    pub old: &'a Server,
    /// One that may serve afterwards.
    pub new: &'a Server,
    /// The balancers that the move puts in front of it. Their ports are compared with the old server's own.
    pub balancers: &'a [Balancer],
    /// The addresses of the cluster's hosts.
    pub hosts: &'a [IpAddr],
    /// Where pgha's lines for those hosts apply.
    pub own_lines: OwnLines,
}

/// The sides of a move that pgha manages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OwnLines {
    /// An adoption.
    New,
    /// Its way back.
    Old,
    /// Any other move.
    Both,
}

/// Whether a difference of [`Comparison::differences`] only takes logins away.
pub fn is_narrower(difference: &Difference) -> bool {
    difference.name.as_str().starts_with("login:narrower:")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Port {
    Postgres,
    Haproxy,
    Pooler,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Wider,
    Narrower,
    Method,
}

#[derive(Clone, Copy)]
struct Answer<'a> {
    method: Method<'a>,
    /// The text of the rule that decides; empty if none does.
    rule: &'a str,
}

impl<'a> Answer<'a> {
    fn of(rule: Option<&'a Rule>, password: Password) -> Self {
        rule.map_or_else(Self::refusal, |rule| Self { method: rule.method(password), rule: &rule.text })
    }

    fn refusal() -> Self {
        Self { method: Method::refusal(), rule: "" }
    }

    fn change(self, new: Answer<'_>) -> Option<Change> {
        match (self.method.includes(new.method), new.method.includes(self.method)) {
            (true, true) => None,
            (false, true) => Some(Change::Wider),
            (true, false) => Some(Change::Narrower),
            (false, false) => Some(Change::Method),
        }
    }
}

impl<'a> Comparison<'a> {
    /// One difference for each rule, port and direction, and one for all that the balancers' hosts gain with a password.
    pub fn differences(&self) -> Vec<Difference> {
        let poolers = self.balancers.iter().map(|it| it.pooler.as_ref().map_or(&[][..], |it| it.server.rules()));
        let lists: Vec<&[Rule]> = [self.old.rules(), self.new.rules()].into_iter().chain(poolers).collect();
        let (clients, mut found, mut on_balancer) = (self.clients(&lists), BTreeMap::new(), BTreeMap::new());
        for class in classes::logins(self.catalog, &lists) {
            for client in &clients {
                let old = answer(self.old, 0, &class, *client);
                for (port, new) in self.answers(&class, *client) {
                    let Some(change) = old.change(new) else { continue };
                    if self.is_exempt(port, change, class.login, *client, (old, new)) {
                        continue;
                    }
                    let example = || example(class.login, *client, old.method, new.method);
                    if change == Change::Wider && self.is_balancer(*client) && !new.method.is_open() {
                        on_balancer.entry(new.rule).or_insert_with(example);
                    } else {
                        let rule = if change == Change::Wider { new.rule } else { old.rule };
                        found.entry((change, port, rule)).or_insert_with(example);
                    }
                }
            }
        }
        let found = found.into_iter().map(|((change, port, rule), example)| difference(change, port, rule, &example));
        found.chain(wider_on_balancers(&on_balancer)).chain(self.new_listeners()).collect()
    }

    fn is_balancer(&self, client: Client<'_>) -> bool {
        client.transport != Transport::Socket && self.balancers.iter().any(|it| it.address == client.address)
    }

    fn clients(&self, lists: &[&'a [Rule]]) -> Vec<Client<'a>> {
        let (mut networks, mut names, mut transports) =
            (Vec::new(), BTreeSet::from([None]), vec![Transport::Plain, Transport::Tls]);
        for rule in lists.iter().copied().flatten() {
            match &rule.address {
                Address::Networks(own) => networks.extend(own.iter().copied()),
                Address::Host(name) => _ = names.insert(Some(name.as_str())),
                Address::SameHost | Address::SameNet => {}
            }
        }
        if lists.iter().copied().flatten().any(|rule| rule.transports == [Transport::Gss]) {
            transports.push(Transport::Gss);
        }
        let interfaces = self.old.interfaces.iter().chain(&self.new.interfaces);
        networks.extend(interfaces.flat_map(|it| [*it, IpNet::from(it.addr())]));
        networks.extend(self.balancers.iter().flat_map(|it| &it.accepted).map(|(network, _)| *network));
        networks.extend(self.balancers.iter().map(|it| it.address).chain(self.hosts.iter().copied()).map(IpNet::from));
        let mut clients =
            vec![Client { transport: Transport::Socket, address: Ipv4Addr::LOCALHOST.into(), name: None }];
        for address in classes::addresses(networks).into_iter().filter(|it| self.has_clients(*it)) {
            for name in names.iter().copied().filter(|name| name.is_none() || !address.is_loopback()) {
                clients.extend(transports.iter().map(|transport| Client { transport: *transport, address, name }));
            }
        }
        clients
    }

    fn has_clients(&self, address: IpAddr) -> bool {
        match address {
            IpAddr::V4(_) => true,
            // Where nothing listens on it, a client of `localhost` goes on to 127.0.0.1.
            IpAddr::V6(_) if address.is_loopback() => {
                self.old.listen.serves(address) && self.new.listen.serves(address)
            }
            IpAddr::V6(_) => self.old.has_ipv6(),
        }
    }

    /// The new side's answers. A balancer's port is left out if it answers like PostgreSQL's own.
    fn answers(&self, class: &Class<'_>, client: Client<'_>) -> Vec<(Port, Answer<'a>)> {
        let (direct, role) = (answer(self.new, 1, class, client), class.login.role);
        let mut answers = Vec::new();
        for (balancer, list) in self.balancers.iter().zip(2..).filter(|_| client.transport != Transport::Socket) {
            let behind =
                |transport| answer(self.new, 1, class, Client { transport, address: balancer.address, name: None });
            let is_accepted = balancer.accepts(client.address);
            answers.push((Port::Haproxy, if is_accepted { behind(client.transport) } else { Answer::refusal() }));
            // PgBouncer is for the sessions of ordinary roles with a password.
            let is_pooled = class.login.database.is_some() && !role.is_superuser && role.password != Password::Missing;
            if let Some(pooler) = balancer.pooler.as_ref().filter(|_| is_pooled && client.transport != Transport::Gss) {
                let Method { check, options } = behind(Transport::Tls).method;
                let passes = matches!(check, Check::Scram | Check::Md5 | Check::Trust)
                    && options.is_empty()
                    && (client.transport == Transport::Tls || !pooler.requires_tls);
                let own = if passes { answer(&pooler.server, list, class, client) } else { Answer::refusal() };
                answers.push((Port::Pooler, own));
            }
        }
        answers.retain(|(_, it)| it.method != direct.method);
        answers.push((Port::Postgres, direct));
        answers
    }

    /// What follows from pgha's own lines.
    fn is_exempt(
        &self,
        port: Port,
        change: Change,
        login: Login<'_>,
        client: Client<'_>,
        (old, new): (Answer<'_>, Answer<'_>),
    ) -> bool {
        let is_balancer = self.is_balancer(client);
        match port {
            // The agent logs in like this.
            Port::Postgres if client.transport == Transport::Socket => {
                let is_agent = login.role.name == SUPERUSER && login.database.is_some();
                is_agent && old.method.check == Check::Reject && new.method.check == Check::External("peer")
            }
            // On the way back, the cluster's hosts get the logins that the source always gave them.
            _ if self.own_lines != OwnLines::New && self.hosts.contains(&client.address) => {
                change != Change::Wider || (self.own_lines == OwnLines::Old && !new.method.is_open())
            }
            // The source's standbys have become members.
            Port::Postgres => change != Change::Wider && is_balancer && login.database.is_none(),
            // A balancer's own programs get no more than directly, and replication has always connected directly.
            Port::Haproxy | Port::Pooler => {
                is_balancer || client.address.is_loopback() || (login.database.is_none() && change == Change::Narrower)
            }
        }
    }

    /// If the old server listens only on certain addresses: the new one's addresses in other networks that its rules admit.
    fn new_listeners(&self) -> Vec<Difference> {
        let (old, new) = (self.old, self.new);
        let is_admitted = |address: IpAddr| {
            let admitting = new.rules.iter().filter(|rule| rule.check != Check::Reject);
            new.first(admitting, Client { transport: Transport::Tls, address, name: None }).is_some()
        };
        let cluster_networks = new.interfaces.iter().filter(|it| self.hosts.contains(&it.addr()));
        let addresses = new.interfaces.iter().map(IpNet::addr).filter(|it| {
            let is_known = old.listen.includes(*it) || cluster_networks.clone().any(|network| network.contains(it));
            !it.is_loopback() && old.listen.serves(*it) && !is_known
        });
        let difference = |address: IpAddr| {
            let what =
                format!("access becomes wider: PostgreSQL also listens on {address}, and a rule admits that network");
            let remedy = "narrow the rules in postgres.hba, or close the port on that interface with a firewall";
            Difference::new("login", &format!("listen:{address}"), what, remedy)
        };
        addresses.filter(|it| new.listen.includes(*it) && is_admitted(*it)).map(difference).collect()
    }
}

/// `list` is the position of the server's rules among those from which the class was made.
fn answer<'s>(server: &'s Server, list: usize, class: &Class<'_>, client: Client<'_>) -> Answer<'s> {
    let rules = class.matching[list].iter().map(|at| &server.rules[*at]);
    Answer::of(server.first(rules, client), class.login.role.password)
}

fn example(login: Login<'_>, client: Client<'_>, old: Method<'_>, new: Method<'_>) -> String {
    let target =
        login.database.map_or_else(|| "replication".to_owned(), |it| format!("database {}", it.escape_debug()));
    let host = client.name.map_or_else(|| client.address.to_string(), |name| name.escape_debug().to_string());
    let origin = match client.transport {
        Transport::Socket => "on the Unix socket".to_owned(),
        Transport::Plain => format!("from {host} without TLS"),
        Transport::Tls => format!("from {host} with TLS"),
        Transport::Gss => format!("from {host} with GSSAPI encryption"),
    };
    format!("role {} to {target} {origin}: {old} now, {new} afterwards", login.role.name.escape_debug())
}

/// `examples` has one for each rule. Another set of rules gets another name, so that it must be accepted again.
fn wider_on_balancers(examples: &BTreeMap<&str, String>) -> Option<Difference> {
    let example = examples.values().next()?;
    let rules = examples.keys().fold(0, |sum, rule| crc32c::crc32c_append(sum, rule.as_bytes()));
    let what = format!(
        "programs on HAProxy's hosts get the rules of its clients, because PostgreSQL cannot tell them apart; for example, {example}"
    );
    let remedy = "put HAProxy on hosts that the source's rules already admit, such as those of the applications";
    Some(Difference::new("login", &format!("wider:balancers:{rules:08x}"), what, remedy))
}

fn difference(change: Change, port: Port, rule: &str, example: &str) -> Difference {
    let (direction, effect) = match change {
        Change::Wider => ("wider", "access becomes wider"),
        Change::Narrower => ("narrower", "access becomes narrower"),
        Change::Method => ("method", "the authentication method changes"),
    };
    let (name, place) = match port {
        Port::Postgres => ("postgres", "on PostgreSQL's port or socket"),
        Port::Haproxy => ("haproxy", "on HAProxy's ports"),
        Port::Pooler => ("pooler", "on the pooled ports"),
    };
    let remedy = match (port, change) {
        (Port::Postgres, _) | (_, Change::Wider) => {
            "give the new side the same rules: see docs/guides/security.md#exact-rules"
        }
        _ => "let these clients connect to PostgreSQL's port, or change postgres.proxied_clients",
    };
    let subject = format!("{direction}:{name}:{:08x}", crc32c::crc32c(rule.as_bytes()));
    let rule = rule.replace(char::is_control, " ");
    Difference::new("login", &subject, format!("{effect} {place} for `{rule}`; for example, {example}"), remedy)
}
