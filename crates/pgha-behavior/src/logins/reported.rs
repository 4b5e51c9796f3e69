//! The rules as a server reports them, with its `@` files and include directives expanded.

use std::net::IpAddr;

use pgha_core::postgres::hba::fields;
use serde::{Deserialize, Serialize};

/// A row of `pg_hba_file_rules`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Reported {
    /// `FILE:LINE`.
    pub place: String,
    /// The connection type; empty if the line is invalid.
    pub kind: String,
    /// The databases, without quotes.
    pub databases: Vec<String>,
    /// The users, without quotes.
    pub users: Vec<String>,
    /// An address, a keyword or a host name.
    pub address: Option<String>,
    /// The mask of an address.
    pub netmask: Option<String>,
    /// The method.
    pub method: String,
    /// The line as it is written, without secrets. The view shows neither quotes nor all options.
    pub text: String,
    /// Whether it is in another file than `hba_file`.
    pub is_included: bool,
}

impl Reported {
    /// Whether it would keep the server from starting. A rule that cannot match, such as `hostssl` without TLS, does not.
    pub fn is_invalid(&self) -> bool {
        self.kind.is_empty()
    }

    /// The line, with the names of its files in their place.
    pub fn line(&self) -> String {
        let words = [self.kind.clone(), self.names()].into_iter().chain(self.network()).chain([self.method.clone()]);
        words.chain(self.options()).collect::<Vec<_>>().join(" ")
    }

    /// The fields for databases and users.
    pub fn names(&self) -> String {
        let written = fields(&self.text);
        let list = |names: &[String], field: usize| {
            let token = |name: &String| {
                let mut same = written.get(field).into_iter().flatten().filter(|it| it.text == *name).peekable();
                match name.strip_prefix('+') {
                    _ if same.peek().is_some() && same.all(|it| !it.is_keyword(name)) => quoted(name),
                    Some(group) => format!("+{}", word(group)),
                    None => word(name),
                }
            };
            names.iter().map(token).collect::<Vec<_>>().join(",")
        };
        format!("{} {}", list(&self.databases, 1), list(&self.users, 2))
    }

    /// The address field, in CIDR notation if possible; `None` in a `local` rule.
    pub fn network(&self) -> Option<String> {
        let address = self.address.as_deref()?;
        let Some(mask) = &self.netmask else { return Some(word(address)) };
        let prefix = mask.parse::<IpAddr>().ok().and_then(|mask| ipnet::ip_mask_to_prefix(mask).ok());
        Some(prefix.map_or_else(|| format!("{address} {mask}"), |prefix| format!("{address}/{prefix}")))
    }

    /// The options other than the LDAP bind password, and `@FILE` for a file with more of them.
    pub fn options(&self) -> Vec<String> {
        let tokens = fields(&self.text).into_iter().skip(3).flatten();
        let options = tokens.filter_map(|token| match token.text.split_once('=') {
            Some(("ldapbindpasswd", _)) => None,
            Some((name, value)) => Some(format!("{name}={}", word(value))),
            None => token.text.starts_with('@').then(|| token.to_string()),
        });
        options.collect()
    }
}

/// Gives `lines` the contents that their `@` files and include directives have on the server that has `reported` its rules.
pub fn expand(lines: &[String], reported: &[Reported]) -> Vec<String> {
    let mut included = reported.iter().filter(|rule| rule.is_included).map(Reported::line);
    let mut expanded = Vec::new();
    for line in lines {
        let own = fields(line);
        if own.first().into_iter().flatten().any(|token| token.text.starts_with("include")) {
            expanded.extend(included.by_ref());
            continue;
        }
        let has_file = own.iter().take(3).flatten().any(|token| token.text.starts_with('@'));
        let same = reported.iter().find(|rule| has_file && fields(&rule.text) == own);
        expanded.push(same.map_or_else(|| line.clone(), Reported::line));
    }
    expanded
}

fn word(text: &str) -> String {
    let is_plain = !text.is_empty() && text.chars().all(|it| it.is_ascii_alphanumeric() || "_-.".contains(it));
    if is_plain { text.to_owned() } else { quoted(text) }
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('"', "\"\""))
}
