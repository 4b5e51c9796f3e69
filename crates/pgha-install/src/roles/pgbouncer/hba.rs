//! PgBouncer's HBA file. PostgreSQL sees only the balancer's address, so the pooler applies `clients` and `hba` itself.
//!
//! PgBouncer understands only a part of `pg_hba.conf` and skips the lines that it cannot parse. Each rule is therefore
//! translated, and never into one that admits more.

use std::collections::{BTreeMap, BTreeSet};

use pgha_core::config::Pooler;
use pgha_core::postgres::hba::Token;
use pgha_inventory::model::{Cluster, Database, Host};
use pgha_inventory::network::Network;
use pgha_inventory::{Role, Tls};

use super::names::{AUTH_DATABASE, HBA_FILE};
use crate::host::facts::Facts;
use crate::resource::MARK;
use crate::roles::addresses::Addresses;
use crate::roles::clients::{locked_out, networks};
use crate::roles::postgres::hba::{Lines, Rule, may_cover_balancer};

const CONSOLE_USER: &str = Pooler::CONSOLE_USER;
const SCRAM: &str = "scram-sha-256";
const REJECT: &str = "reject";

/// What the pooler makes of an operator's rule.
#[derive(Debug, PartialEq, Eq)]
enum Translation {
    /// These lines match the same clients; there are none if the rule concerns no pooled client.
    Lines(Vec<String>),
    /// PgBouncer cannot evaluate this part of the rule.
    Unsupported(String),
}

/// The rules of `postgres.hba` that do not hold on the pooled ports as they are written.
#[derive(Debug, Default)]
pub(super) struct Limits {
    /// The pooler is at least as strict as the rule, once it has new server connections.
    pub(super) stricter: Vec<String>,
    /// The pooler would admit clients that the rule keeps out.
    pub(super) weaker: Vec<String>,
}

/// The file of the balancer `host`. `login_roles` lists the pooler's own roles in PostgreSQL.
pub(in crate::roles) fn text(addresses: Addresses<'_>, host: &Host, login_roles: &str) -> String {
    let cluster = addresses.cluster;
    let rules = Lines::of(cluster);
    let members: BTreeSet<Network> =
        cluster.at_both_sites(Role::Postgres).flat_map(|host| addresses.of(host)).collect();
    let translated = |lines: &[String]| -> Vec<String> {
        let lines = parsed(lines).filter_map(|rule| match translate(addresses, &rule) {
            Translation::Lines(lines) => Some(lines),
            Translation::Unsupported(_) => is_barred(cluster, &rule).then(|| barrier(addresses, &rule)),
        });
        lines.flatten().collect()
    };
    let mut clients = networks(addresses, host);
    // The installer verifies the pooler from the primary.
    clients.extend(members.iter().copied().chain(addresses.of(host)).chain(cluster.families.loopback()));
    let mut lines = vec![
        format!("# {MARK}: changes made here are undone by its next run."),
        "# The agents drain the pooler through its console.".to_owned(),
    ];
    lines.extend(members.iter().map(|member| format!("hostssl pgbouncer {CONSOLE_USER} {member} {SCRAM}")));
    for network in cluster.families.everywhere() {
        lines.push(format!("host pgbouncer,{AUTH_DATABASE} all {network} {REJECT}"));
        lines.push(format!("host all {CONSOLE_USER},{login_roles} {network} {REJECT}"));
        // The password lookup leaves out only the default name.
        lines.extend(cluster.logins.replication_user.iter().map(|user| format!("host all {user} {network} {REJECT}")));
    }
    lines.push("# postgres.hba and postgres.clients. Whether TLS is required is set in the .ini files.".to_owned());
    lines.extend(translated(&rules.operator));
    if !cluster.logins.hba_only {
        lines.extend(clients.iter().map(|network| format!("host all all {network} {}", cluster.logins.method())));
    }
    lines.extend(translated(&rules.last));
    lines.join("\n") + "\n"
}

/// Names the clients on `ports` that the installed file admits, and `text` does not.
pub(super) fn lockout(facts: &Facts, ports: &[u16], text: &str) -> Option<String> {
    let before = facts.files.get(HBA_FILE)?.text.as_deref()?;
    let admits = |text: &str, address: Network| {
        text.lines().filter_map(Rule::parse).any(|rule| rule.may_admit(address, &BTreeSet::new()))
    };
    let is_agent = |address: Network| before.contains(&format!(" {CONSOLE_USER} {address} "));
    let loses_access = |it: Network| !is_agent(it) && admits(before, it) && !admits(text, it);
    locked_out(facts, ports, loses_access).map(|text| format!("PgBouncer {text}"))
}

/// One sentence for each rule that the pooler cannot apply as it is.
pub(super) fn limits(addresses: Addresses<'_>) -> Limits {
    let rules = Lines::of(addresses.cluster);
    let (mut limits, mut admits_by_address) = (Limits::default(), false);
    let is_all_tls = addresses.cluster.tls == Tls::Require;
    for rule in parsed(&rules.operator).chain(parsed(&rules.last)) {
        let (line, admits) = (&rule.line, method(&rule) != REJECT);
        let is_for_every_type = rule.kind == "host" || (is_all_tls && rule.kind == "hostssl");
        let is_for_every_address = is_for_every_type && rule.is_catch_all(addresses.cluster.families);
        let only_passwords = || {
            format!("`{line}` rejects the clients that it matches on the pooled ports, which support only passwords")
        };
        match translate(addresses, &rule) {
            Translation::Lines(lines) if lines.is_empty() => {}
            Translation::Lines(_) if rule.method == "trust" => {
                limits.stricter.push(format!("`{line}` still requires a password on the pooled ports"));
            }
            Translation::Lines(_) if !admits && !rule.rejects() => limits.stricter.push(only_passwords()),
            Translation::Lines(_) if rule.method == "password" && may_cover_balancer(addresses.cluster, &rule) => {
                limits.stricter.push(format!(
                    "`{line}` rejects the roles that it matches on the pooled ports, because PgBouncer has no cleartext password \
                     for PostgreSQL: use scram-sha-256 or md5"
                ));
            }
            Translation::Lines(_) => {}
            Translation::Unsupported(part) if is_barred(addresses.cluster, &rule) => limits.stricter.push(format!(
                "`{line}` rejects every client that it might match on the pooled ports: PgBouncer cannot evaluate `{part}`"
            )),
            Translation::Unsupported(part) if admits => limits
                .stricter
                .push(format!("`{line}` admits no client on the pooled ports: PgBouncer cannot evaluate `{part}`")),
            // PostgreSQL applies such a rule to the pooler's connections, unless an earlier one admits the balancer.
            Translation::Unsupported(_) if is_for_every_address && !admits_by_address => {
                let when_reconnected = || {
                    format!(
                        "`{line}` holds on the pooled ports only for new server connections: run `pghactl pooler reconnect` after \
                         you have changed the rule or whom it matches"
                    )
                };
                limits.stricter.push(if rule.rejects() { when_reconnected() } else { only_passwords() });
            }
            Translation::Unsupported(part) => limits
                .weaker
                .push(format!("`{line}` would not hold on the pooled ports: PgBouncer cannot evaluate `{part}`")),
        }
        admits_by_address |= admits && !rule.is_local() && !is_for_every_address;
    }
    limits
}

/// The first of the operator's rules that may keep the owner of `database` from logging in to the pooler from a member.
pub(crate) fn refusing_rule(cluster: &Cluster, all: &BTreeMap<String, Facts>, database: &Database) -> Option<String> {
    let addresses = Addresses { cluster, all };
    let obstructs = |rule: &Rule| {
        let networks = addresses.matched_by(&rule.address);
        method(rule) == REJECT
            && rule.may_match_login(&database.name, &database.owner, true)
            && cluster.with(Role::Postgres).any(|member| addresses.covers(&networks, member))
    };
    parsed(&Lines::of(cluster).operator).find(obstructs).map(|rule| rule.line)
}

fn parsed(lines: &[String]) -> impl Iterator<Item = Rule> {
    lines.iter().filter_map(|line| Rule::parse(line))
}

fn translate(addresses: Addresses<'_>, rule: &Rule) -> Translation {
    let databases: Vec<&Token> = rule.databases.iter().filter(|token| !token.is_keyword("replication")).collect();
    let is_unserved = rule.network().is_some_and(|network| !addresses.cluster.families.serves(network));
    // PgBouncer has no GSSAPI encryption.
    if rule.is_local() || rule.kind == "hostgssenc" || is_unserved || databases.is_empty() {
        return Translation::Lines(Vec::new());
    }
    let kind = kind(rule);
    let networks = addresses.matched_by(&rule.address);
    if rule.network().is_none() && !["samenet", "samehost"].contains(&rule.address.as_str()) {
        return Translation::Unsupported(rule.address.clone());
    }
    match (names(databases, &["all", "sameuser"]), names(&rule.users, &["all"])) {
        (Ok(databases), Ok(users)) => {
            let check = match method(rule) {
                SCRAM if rule.method == "trust" => addresses.cluster.logins.method(),
                other => other,
            };
            let line = |network| format!("{kind} {databases} {users} {network} {check}");
            Translation::Lines(networks.iter().map(line).collect())
        }
        (Err(part), _) | (_, Err(part)) => Translation::Unsupported(part),
    }
}

fn kind(rule: &Rule) -> &str {
    if rule.kind == "hostnogssenc" { "host" } else { &rule.kind }
}

/// Whether a rule that PgBouncer cannot evaluate becomes a [`barrier`], because a later one could admit its clients more easily.
fn is_barred(cluster: &Cluster, rule: &Rule) -> bool {
    let is_strict = method(rule) == REJECT || (rule.method == SCRAM && cluster.logins.md5_passwords);
    cluster.logins.hba_only && is_strict
}

/// Rejects every client that the rule might match.
fn barrier(addresses: Addresses<'_>, rule: &Rule) -> Vec<String> {
    let databases = names(rule.databases.iter().filter(|token| !token.is_keyword("replication")), &["all", "sameuser"]);
    let [databases, users] =
        [databases, names(&rule.users, &["all"])].map(|it| it.unwrap_or_else(|_| "all".to_owned()));
    let networks: BTreeSet<Network> = match rule.address.as_str() {
        "localhost" => addresses.cluster.families.loopback().collect(),
        address => addresses.matched_by(if rule.network().is_some() { address } else { "all" }),
    };
    networks.iter().map(|network| format!("{} {databases} {users} {network} {REJECT}", kind(rule))).collect()
}

/// A list of databases or users, or its first entry that is a group, a file or a regular expression.
fn names<'a>(tokens: impl IntoIterator<Item = &'a Token>, keywords: &[&str]) -> Result<String, String> {
    let name = |token: &Token| {
        let is_unquoted = token.is_keyword(&token.text);
        let is_group = token.text.starts_with(['+', '@']) || ["samerole", "samegroup"].contains(&token.text.as_str());
        if keywords.iter().any(|keyword| token.is_keyword(keyword)) {
            Ok(token.text.clone())
        } else if (is_unquoted && is_group) || token.text.starts_with('/') || token.text.contains('"') {
            Err(token.text.clone())
        } else {
            Ok(format!("\"{}\"", token.text))
        }
    };
    Ok(tokens.into_iter().map(name).collect::<Result<Vec<_>, _>>()?.join(","))
}

/// PgBouncer logs in to PostgreSQL with the keys of the client's SCRAM exchange, so every client needs a password.
fn method(rule: &Rule) -> &'static str {
    match rule.method.as_str() {
        _ if rule.asks_for_certificate() => REJECT,
        SCRAM | "trust" => SCRAM,
        // With `md5`, PgBouncer uses SCRAM for every role that has a SCRAM verifier.
        "md5" | "password" => "md5",
        _ => REJECT,
    }
}
