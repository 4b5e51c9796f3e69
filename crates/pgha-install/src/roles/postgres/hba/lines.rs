//! The lines of `pg_hba.conf` that follow the agent's own, which admit the members' roles and cannot be overridden.

use std::collections::BTreeSet;

use pgha_core::config::Config;
use pgha_inventory::model::{Cluster, Database, Host, POOLER_ROLE};
use pgha_inventory::network::{Family, Network};
use pgha_inventory::{Role, Tls};

use super::proxied;
use super::rule::Rule;
use crate::credentials::secrets::Secrets;
use crate::roles::addresses::Addresses;
use crate::roles::blueprint::HostContext;
use crate::roles::clients::locked_out;
use crate::roles::postgres::authentication::rules::complete;
use crate::roles::postgres::installed::installed_config;

/// The first line that the agent writes.
pub(crate) const LOCAL_SUPERUSER: &str = "local all postgres peer";
/// As the first of the agent's `hba`, it replaces that line.
pub(crate) const TRUSTED_SUPERUSER: &str = "local all postgres trust";
/// Precedes the operator's rules, so that one for `all` users does not admit the superuser.
const NO_SUPERUSER: &str = "host all postgres all reject";

/// The lines in their order; the first match wins.
#[derive(Default)]
pub(crate) struct Lines {
    /// The operator's rules that reject only the superuser.
    pub(crate) superuser_rejections: Vec<String>,
    pub(crate) superuser: Vec<String>,
    /// The poolers' password lookups, which no rule of the operator may block.
    pub(super) pooler: Vec<String>,
    /// With `hba_only`, those for the clients of the balancers.
    pub(super) balancers: Vec<String>,
    pub(crate) operator: Vec<String>,
    /// Every role with a password, from `clients` and from the balancers.
    pub(super) clients: Vec<String>,
    /// The operator's rules that would open the balancers to clients without a password, or close them to all clients.
    pub(crate) last: Vec<String>,
}

impl Lines {
    pub(crate) fn of(cluster: &Cluster) -> Self {
        let kind = if cluster.tls == Tls::Require { "hostssl" } else { "host" };
        if cluster.logins.hba_only {
            let (pooler, balancers) = (pooler(cluster, kind), proxied::sections(cluster));
            return Self { pooler, balancers, operator: cluster.hba.clone(), ..Self::default() };
        }
        let allow = |user: &str, network: &str| format!("{kind} all {user} {network} {}", cluster.logins.method());
        let superuser = cluster.superuser.iter().map(|network| allow("postgres", &network.to_string()));
        let balancers = cluster.at_both_sites(Role::Haproxy).filter_map(|host| host.cluster_address.network());
        let clients =
            cluster.clients.iter().map(ToString::to_string).chain(balancers.map(|address| address.to_string()));
        let comes_first = |line: &String| Rule::parse(line).is_some_and(|it| it.rejects_only_superuser());
        let (superuser_rejections, others): (_, Vec<String>) = cluster.hba.iter().cloned().partition(comes_first);
        let (mut operator, mut last, mut admits_proxied) = (Vec::new(), Vec::new(), false);
        for line in others {
            let rule = Rule::parse(&line).filter(|rule| may_cover_balancer(cluster, rule));
            let comes_last = rule.as_ref().is_some_and(|rule| {
                let is_final_reject = rule.rejects_everyone(true) && rule.is_catch_all(cluster.families);
                rule.needs_no_password() || (is_final_reject && !admits_proxied)
            });
            admits_proxied |= !comes_last && rule.is_some_and(|rule| !rule.rejects() && !rule.is_for_replication());
            if comes_last { last.push(line) } else { operator.push(line) }
        }
        Self {
            superuser_rejections,
            superuser: superuser.chain([NO_SUPERUSER.to_owned()]).collect(),
            pooler: pooler(cluster, kind),
            balancers: Vec::new(),
            operator,
            clients: clients.map(|network| allow("all", &network)).collect(),
            last,
        }
    }
}

/// Admits the poolers' role from the balancers only. One that has a host name is within `clients`, as for all its connections.
fn pooler(cluster: &Cluster, kind: &str) -> Vec<String> {
    if cluster.pooler.is_none() {
        return Vec::new();
    }
    let networks = cluster.at_both_sites(Role::Haproxy).flat_map(|host| {
        host.cluster_address
            .network()
            .map_or_else(|| cluster.clients.iter().map(ToString::to_string).collect(), |it| vec![it.to_string()])
    });
    let networks: BTreeSet<String> = networks.collect();
    let allowed = networks.iter().map(|network| format!("{kind} all +{POOLER_ROLE} {network} scram-sha-256"));
    allowed.chain([format!("host all +{POOLER_ROLE} all reject")]).collect()
}

/// Whether the rule may apply to connections that come from a balancer.
pub(crate) fn may_cover_balancer(cluster: &Cluster, rule: &Rule) -> bool {
    let covers = |address: Option<Network>| match (rule.network(), address) {
        (Some(network), Some(address)) => network.contains(address),
        (Some(network), None) => !network.is_loopback() && cluster.families.serves(network),
        // A keyword or a host name.
        (None, _) => !rule.is_local() && rule.address != "localhost",
    };
    cluster.at_both_sites(Role::Haproxy).any(|host| covers(host.cluster_address.network()))
}

/// `hba` of `agent.toml`.
pub(crate) fn lines(cluster: &Cluster, secrets: &Secrets) -> Vec<String> {
    let Lines { superuser_rejections, superuser, pooler, balancers, operator, clients, last } = Lines::of(cluster);
    let completed = |line: String| match Rule::parse(&line) {
        Some(rule) => complete(cluster, secrets, &line, &rule.method),
        None => vec![line],
    };
    let [balancers, operator, last] =
        [balancers, operator, last].map(|lines| lines.into_iter().flat_map(completed).collect::<Vec<_>>());
    let is_trusted = cluster.logins.hba_only && proxied::admits(cluster, Family::Ipv4.everywhere(), TRUSTED_SUPERUSER);
    let own = is_trusted.then(|| TRUSTED_SUPERUSER.to_owned()).into_iter().chain(following_sources(cluster, secrets));
    [own.collect(), superuser_rejections, superuser, pooler, balancers, operator, clients, last].concat()
}

/// The source's hosts have a password, but no certificate of the cluster. They query the positions of the logical slots.
fn following_sources(cluster: &Cluster, secrets: &Secrets) -> Vec<String> {
    let (kind, user) = (if cluster.tls == Tls::Off { "host" } else { "hostssl" }, secrets.replication_user());
    let allow = |address: Network| format!("{kind} replication,postgres {user} {address} scram-sha-256");
    cluster.following_sources().into_iter().map(Network::from).map(allow).collect()
}

/// The operator's rules, in the order of the inventory.
fn rules(cluster: &Cluster) -> Vec<Rule> {
    cluster.hba.iter().filter_map(|line| Rule::parse(line)).collect()
}

/// The clients that the new lines reject, as clauses that each begin with a semicolon.
pub(crate) fn changes(context: &HostContext<'_>) -> String {
    let Some(Config { postgres, .. }) = installed_config(context.facts) else { return String::new() };
    if context.cluster.logins.hba_only {
        return String::new();
    }
    let (before, after) = (postgres.hba, lines(context.cluster, &context.blueprint.secrets));
    let mut text = String::new();
    let allowed_plaintext = |line: &String| line.starts_with("host all all ") && !context.cluster.hba.contains(line);
    if context.cluster.tls == Tls::Require && before.iter().any(allowed_plaintext) {
        text += "; clients without TLS will be rejected (postgres.tls = \"allow\" accepts them)";
    }
    if before.iter().all(|line| line != NO_SUPERUSER) {
        text += "; the role postgres can no longer connect remotely (postgres.superuser lists the networks to allow)";
    }
    if context.facts.postgres_ssl && postgres.tls.is_none() && context.cluster.tls != Tls::Off {
        text += "; clients that verify the server need the cluster CA (postgres.tls = \"off\" keeps your certificates)";
    }
    let allowed_md5 = |line: &String| line.ends_with(" md5") && !after.contains(line);
    if !context.cluster.logins.md5_passwords && before.iter().any(allowed_md5) {
        text += "; roles with an MD5 password may be rejected (postgres.md5_passwords accepts them)";
    }
    let catch_all =
        |lines: &[String]| lines.iter().position(|it| it.contains(" all all ") && !context.cluster.hba.contains(it));
    let is_in_effect = |lines: &[String], rule: &Rule| {
        lines.iter().position(|line| *line == rule.line).is_some_and(|own| catch_all(lines).is_none_or(|it| own < it))
    };
    for rule in rules(context.cluster).iter().filter(|rule| !rule.is_local() && rule.method != "scram-sha-256") {
        // Earlier releases put these rules last, where they had no effect on clients that pgha admitted.
        if is_in_effect(&after, rule) && !is_in_effect(&before, rule) {
            let effect = if rule.rejects() { "rejects" } else { "replaces SCRAM authentication for" };
            text += &format!("; `{}` now {effect} the clients that it matches", rule.line);
        }
    }
    text
}

/// Names the connected clients that the new lines no longer admit.
pub(crate) fn lockout(context: &HostContext<'_>) -> Option<String> {
    let (cluster, before) = (context.cluster, installed_config(context.facts)?.postgres.hba);
    let addresses = Addresses { cluster, all: context.all };
    let (after, subnets) =
        (lines(cluster, &context.blueprint.secrets), addresses.subnets(context.host).collect::<BTreeSet<_>>());
    let admits = |lines: &[String], address: Network| {
        lines.iter().filter_map(|line| Rule::parse(line)).any(|rule| rule.may_admit(address, &subnets))
    };
    // The agent's own lines admit the members. The others stop connecting when they leave.
    let own = cluster.at_both_sites(Role::Postgres).chain(&context.blueprint.leaving.hosts);
    let own: BTreeSet<Network> = own.flat_map(|host| addresses.of(host)).collect();
    let loses_access = |it: Network| !own.contains(&it) && admits(&before, it) && !admits(&after, it);
    locked_out(context.facts, &[cluster.port], loses_access).map(|text| format!("PostgreSQL {text}"))
}

/// The first of the operator's rules that may keep the owner of `database` from logging in through a balancer with its password.
pub(crate) fn refusing_rule(cluster: &Cluster, database: &Database) -> Option<String> {
    let tls = cluster.tls != Tls::Off;
    if cluster.logins.hba_only {
        let [name, owner] = [&database.name, &database.owner].map(|it| it.replace('"', "\"\""));
        let login = format!("{} \"{name}\" \"{owner}\" all scram-sha-256", if tls { "hostssl" } else { "host" });
        let admits =
            |host: &Host| host.cluster_address.network().is_some_and(|it| proxied::admits(cluster, it, &login));
        let serves = |balancer: &Host| {
            admits(balancer) && cluster.members().all(|it| admits(it) && proxied::accepts(cluster, balancer, it))
        };
        return (!cluster.balancers().all(serves)).then(|| "postgres.hba".to_owned());
    }
    let may_be_balancer = |network: Network| {
        let mut addresses = cluster.at_both_sites(Role::Haproxy).map(|host| host.cluster_address.network());
        addresses.any(|address| address.is_none_or(|address| network.contains(address)))
    };
    let obstructs = |rule: &Rule| {
        !rule.accepts_password()
            && rule.may_match_login(&database.name, &database.owner, tls)
            && rule.network().is_none_or(may_be_balancer)
    };
    let Lines { operator, .. } = Lines::of(cluster);
    operator.iter().filter_map(|line| Rule::parse(line)).find(obstructs).map(|rule| rule.line)
}

/// The networks from which the operator's rules admit every role with a password. A balancer can enforce no narrower rule.
pub(crate) fn admitted(cluster: &Cluster) -> Vec<Network> {
    rules(cluster)
        .into_iter()
        .filter(Rule::admits_everyone)
        .filter_map(|rule| rule.network())
        .filter(|it| !it.is_unbounded() && cluster.families.serves(*it))
        .collect()
}

/// The networks from which the operator's rules reject every client. Only a balancer can enforce that for its own clients.
pub(crate) fn blocked(cluster: &Cluster) -> Vec<Network> {
    let tls_required = cluster.tls == Tls::Require;
    let rules = rules(cluster);
    let blocked = rules.iter().enumerate().filter_map(|(index, rule)| {
        let network = rule.network().filter(|network| {
            rule.rejects_everyone(tls_required)
                && cluster.families.serves(*network)
                && !rule.is_catch_all(cluster.families)
        })?;
        let mut exceptions = rules[..index].iter().filter(|earlier| !earlier.rejects() && !earlier.is_local());
        exceptions.all(|earlier| earlier.network().is_some_and(|other| !other.overlaps(network))).then_some(network)
    });
    blocked.collect()
}
