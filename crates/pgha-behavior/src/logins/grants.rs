//! Proves from the rules alone that a network gets certain logins, whichever roles and databases are created later.

use ipnet::IpNet;

use super::method::{Check, Password};
use super::rule::{Address, Name, Rule, Transport};

/// Whether `rules` admit every login that `wanted` admits, with the same method or a weaker one, for roles with one of the
/// `passwords`. The client is in `network`, but in no narrower network of a rule. The addresses in `wanted` do not count.
/// In doubt, the answer is no.
pub fn grants(rules: &[Rule], network: IpNet, wanted: &[Rule], passwords: &[Password]) -> bool {
    let contains = |rule: &Rule| match &rule.address {
        Address::Networks(networks) => Some(networks.iter().any(|own| own.contains(&network))),
        Address::SameHost | Address::SameNet | Address::Host(_) => None,
    };
    let rules: Vec<&Rule> = rules.iter().filter(|rule| contains(rule) != Some(false)).collect();
    let is_granted = |goal: &Rule, earlier: &[Rule], part: Part<'_>| {
        for rule in rules.iter().filter(|rule| may_match(rule, part)) {
            let is_enough = passwords.iter().all(|it| rule.method(*it).includes(goal.method(*it)));
            // The logins that an earlier wanted rule takes never reach `goal`.
            let is_taken = |it: Part<'_>| it.0 != part.0 || earlier.iter().any(|other| covers(other, it));
            if !is_enough && !parts(rule).all(is_taken) {
                return false;
            }
            if contains(rule) == Some(true) && covers(rule, part) {
                return true;
            }
        }
        false
    };
    let mut goals = wanted.iter().enumerate().filter(|(_, goal)| goal.check != Check::Reject);
    goals.all(|(at, goal)| parts(goal).all(|part| is_granted(goal, &wanted[..at], part)))
}

/// One transport, database and user of a rule.
type Part<'a> = (Transport, &'a Name, &'a Name);

fn parts(rule: &Rule) -> impl Iterator<Item = Part<'_>> {
    rule.transports.iter().flat_map(move |transport| {
        rule.databases.iter().flat_map(move |database| rule.users.iter().map(move |user| (*transport, database, user)))
    })
}

fn covers(rule: &Rule, part: Part<'_>) -> bool {
    has(rule, part, |own, name| own == name || (*own == Name::All && *name != Name::Replication))
}

fn may_match(rule: &Rule, part: Part<'_>) -> bool {
    has(rule, part, |own, name| match (own, name) {
        (Name::Exact(_), Name::Exact(_)) | (Name::Replication, _) | (_, Name::Replication) => own == name,
        _ => true,
    })
}

fn has(rule: &Rule, (transport, database, user): Part<'_>, test: fn(&Name, &Name) -> bool) -> bool {
    rule.transports.contains(&transport)
        && rule.databases.iter().any(|own| test(own, database))
        && rule.users.iter().any(|own| test(own, user))
}
