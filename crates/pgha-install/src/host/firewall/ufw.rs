//! Reads `ufw status` and `ufw show added`, and writes ufw's commands. A comment marks pgha's rules.

use std::collections::BTreeSet;

use pgha_inventory::network::Network;

use super::rule::{Opening, Rule, Traffic};

const COMMENT: &str = "pgha";
/// The limit of one rule.
const MAX_PORTS: usize = 15;

#[derive(Debug, Clone)]
pub(super) struct Ufw {
    pub(super) own: Vec<Rule>,
    /// The operator's rules that have the form of pgha's, whether they allow or deny.
    foreign: Vec<Rule>,
}

impl Ufw {
    /// `None` unless it is active.
    pub(super) fn read(status: &[&str]) -> Option<Self> {
        status.contains(&"Status: active").then_some(())?;
        let mut ufw = Self { own: Vec::new(), foreign: Vec::new() };
        for line in status {
            let (text, comment) = line.split_once(" # ").unwrap_or((*line, ""));
            let rules = if comment == COMMENT && text.contains("ALLOW") { &mut ufw.own } else { &mut ufw.foreign };
            rules.extend(parse(text));
        }
        Some(ufw)
    }

    /// One rule for each source, because each takes a call. ufw would overwrite an operator's rule for the same traffic.
    pub(super) fn rules_for(&self, openings: &BTreeSet<Opening>) -> Vec<Rule> {
        let mut rules: Vec<Rule> = Vec::new();
        for &(source, traffic) in openings {
            match rules.last_mut() {
                Some(last) if last.source == source && traffic != Traffic::Vrrp && last.traffic.len() < MAX_PORTS => {
                    last.traffic.insert(traffic);
                }
                _ => rules.push(Rule::of((source, traffic))),
            }
        }
        rules.retain(|rule| !self.foreign.contains(rule));
        rules
    }
}

/// A line such as `5432,8008/tcp ALLOW 10.0.0.1` or `Anywhere (v6) ALLOW fd00::2/vrrp`.
fn parse(text: &str) -> Option<Rule> {
    let words: Vec<&str> = text.split_whitespace().filter(|word| !word.starts_with('(')).collect();
    let [to, _action, from] = words[..] else { return None };
    let (from, traffic) = match from.strip_suffix("/vrrp") {
        Some(from) => (from, (to == "Anywhere").then(|| BTreeSet::from([Traffic::Vrrp]))),
        None => (from, to.strip_suffix("/tcp")?.split(',').map(|port| port.parse().ok().map(Traffic::Tcp)).collect()),
    };
    let anywhere = if text.contains("(v6)") { "::/0" } else { "0.0.0.0/0" };
    let Network::Cidr(source) = Network::parse(if from == "Anywhere" { anywhere } else { from })? else { return None };
    Some(Rule { source, traffic: traffic? })
}

/// pgha's rules in `ufw show added`, which also works while ufw is disabled. Each is a list of words that need no quoting.
pub(super) fn stored(added: &[&str]) -> Vec<String> {
    let comment = format!(" comment '{COMMENT}'");
    let rules = added.iter().filter_map(|line| line.strip_prefix("ufw allow ")?.strip_suffix(comment.as_str()));
    let is_plain = |rule: &&str| rule.chars().all(|it| it.is_ascii_alphanumeric() || " .,:/".contains(it));
    rules.filter(is_plain).map(str::to_owned).collect()
}

/// Deletes one of [`stored`].
pub(super) fn deletion(rule: &str) -> String {
    format!("ufw delete allow {rule} comment {COMMENT}")
}

pub(super) fn command(rule: &Rule, adds: bool) -> String {
    let verb = if adds { "allow" } else { "delete allow" };
    let (protocol, ports) = rule.ports().map_or(("vrrp", String::new()), |ports| ("tcp", format!(" port {ports}")));
    format!("ufw {verb} proto {protocol} from {} to any{ports} comment {COMMENT}", rule.source)
}
