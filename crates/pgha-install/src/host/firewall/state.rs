//! Compares pgha's rules in the host's active firewalls with the traffic that they should admit.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::firewalld::{self, Zone};
use super::rule::{Opening, Rule, Wanted};
use super::ufw::{self, Ufw};

/// The firewalls that the operator has turned on.
#[derive(Debug, Clone, Default)]
pub struct HostFirewall {
    ufw: Option<Ufw>,
    /// pgha's rules in a disabled ufw, which would apply again with it.
    dormant: Vec<String>,
    zones: Vec<Zone>,
    /// firewalld runs, but has not listed the zones of both configurations.
    pub(crate) is_unreadable: bool,
    /// What the host resolves the other hosts' names to.
    addresses: BTreeSet<(String, IpAddr)>,
}

/// Rules to add or to remove.
#[derive(Debug, Default)]
pub(crate) struct Edit {
    /// For the plan, without repetitions.
    pub(crate) rules: Vec<String>,
    pub(crate) commands: Vec<String>,
}

impl Edit {
    fn list(&mut self, rules: &[Rule], place: &str) {
        for line in rules.iter().map(|rule| format!("{rule} in {place}")) {
            if !self.rules.contains(&line) {
                self.rules.push(line);
            }
        }
    }
}

impl HostFirewall {
    /// From the facts script's lines, each with the label of its command.
    pub(crate) fn read(lines: &[(&str, &str)]) -> Self {
        let of = |label: &str| -> Vec<&str> { lines.iter().filter(|it| it.0 == label).map(|it| it.1).collect() };
        let addresses = lines.iter().filter_map(|(label, line)| {
            Some((label.strip_prefix("name:")?.to_owned(), line.split_whitespace().next()?.parse().ok()?))
        });
        let is_disabled = of("ufw").contains(&"Status: inactive");
        Self {
            ufw: Ufw::read(&of("ufw")),
            dormant: if is_disabled { ufw::stored(&of("ufw-added")) } else { Vec::new() },
            zones: firewalld::read(&of("runtime"), &of("permanent"), &of("default-zone")),
            is_unreadable: !of("firewalld").is_empty() && (of("runtime").is_empty() || of("permanent").is_empty()),
            addresses: addresses.collect(),
        }
    }

    pub(crate) fn is_active(&self) -> bool {
        self.ufw.is_some() || !self.zones.is_empty()
    }

    pub(crate) fn resolve(&self, name: &str) -> Vec<IpAddr> {
        self.addresses.iter().filter(|(known, _)| known == name).map(|(_, address)| *address).collect()
    }

    /// The rules that `wanted` needs. Those that [`Self::surplus`] removes count only if `keeps_surplus`.
    pub(crate) fn missing(&self, wanted: &Wanted, keeps_surplus: bool) -> Edit {
        let missing = |own: &[Rule], openings: &BTreeSet<Opening>| -> BTreeSet<Opening> {
            let kept: Vec<&Rule> = own.iter().filter(|rule| keeps_surplus || is_wanted(rule, openings)).collect();
            openings.iter().copied().filter(|opening| !kept.iter().any(|rule| rule.admits(*opening))).collect()
        };
        let in_zone = |zone: &Zone| -> Vec<Rule> {
            missing(&zone.own, wanted_in(zone, wanted)).into_iter().filter(|_| zone.is_used).map(Rule::of).collect()
        };
        self.edit(true, |ufw| ufw.rules_for(&missing(&ufw.own, &wanted.all)), in_zone)
    }

    /// The missing rules that admit others than the cluster's hosts.
    pub(crate) fn widening(&self, wanted: &Wanted) -> Vec<String> {
        let all = wanted.all.difference(&wanted.of_hosts).copied().collect();
        self.missing(&Wanted { all, of_hosts: BTreeSet::new() }, true).rules
    }

    /// pgha's rules that admit more than `wanted`. Those in a disabled ufw count only if nothing is wanted.
    pub(crate) fn surplus(&self, wanted: &Wanted) -> Edit {
        let surplus = |own: &[Rule], openings: &BTreeSet<Opening>| -> Vec<Rule> {
            own.iter().filter(|rule| !is_wanted(rule, openings)).cloned().collect()
        };
        let mut edit =
            self.edit(false, |ufw| surplus(&ufw.own, &wanted.all), |zone| surplus(&zone.own, wanted_in(zone, wanted)));
        if wanted.all.is_empty() {
            edit.rules.extend(self.dormant.iter().map(|rule| format!("allow {rule} in the disabled ufw")));
            edit.commands.extend(self.dormant.iter().map(String::as_str).map(ufw::deletion));
        }
        edit
    }

    fn edit(&self, adds: bool, in_ufw: impl Fn(&Ufw) -> Vec<Rule>, in_zone: impl Fn(&Zone) -> Vec<Rule>) -> Edit {
        let mut edit = Edit::default();
        let rules = self.ufw.as_ref().map(in_ufw).unwrap_or_default();
        edit.list(&rules, "ufw");
        edit.commands.extend(rules.iter().map(|rule| ufw::command(rule, adds)));
        for zone in &self.zones {
            let rules = in_zone(zone);
            edit.list(&rules, &format!("firewalld's zone {}", zone.name));
            edit.commands.extend((!rules.is_empty()).then(|| firewalld::command(zone, &rules, adds)));
        }
        edit
    }
}

/// Clients that the operator has put into a blocking zone stay blocked.
fn wanted_in<'a>(zone: &Zone, wanted: &'a Wanted) -> &'a BTreeSet<Opening> {
    if zone.is_blocking { &wanted.of_hosts } else { &wanted.all }
}

fn is_wanted(rule: &Rule, wanted: &BTreeSet<Opening>) -> bool {
    rule.traffic.iter().all(|traffic| wanted.contains(&(rule.source, *traffic)))
}
