//! Which connections a line of `pg_hba.conf` matches, as far as the text tells.

use std::collections::BTreeSet;
use std::net::IpAddr;

use pgha_core::config::SUPERUSER;
use pgha_core::postgres::hba::{Token, fields, option};
use pgha_inventory::network::{Families, Network};

/// One line that is neither blank nor a comment.
#[derive(Debug, Clone)]
pub(crate) struct Rule {
    pub(crate) line: String,
    pub(crate) kind: String,
    pub(crate) databases: Vec<Token>,
    pub(crate) users: Vec<Token>,
    /// CIDR notation for an address with a mask, and empty in a `local` rule.
    pub(crate) address: String,
    pub(crate) method: String,
}

/// A list as it is written in a line.
pub(super) fn list(tokens: &[Token]) -> String {
    tokens.iter().map(Token::to_string).collect::<Vec<_>>().join(",")
}

fn has_all(list: &[Token]) -> bool {
    list.iter().any(|token| token.is_keyword("all"))
}

/// Whether the list may match `name`; groups, files, regular expressions and keywords such as `sameuser` count as a match.
fn may_match(list: &[Token], name: &str) -> bool {
    let is_indirect = |token: &Token| {
        ["all", "sameuser", "samerole", "samegroup"].iter().any(|word| token.is_keyword(word))
            || token.text.starts_with(['+', '@', '/'])
    };
    list.iter().any(|token| token.text == name || is_indirect(token))
}

impl Rule {
    pub(crate) fn parse(line: &str) -> Option<Self> {
        let mut fields = fields(line).into_iter();
        let (kind, databases, users) = (fields.next()?.pop()?.text, fields.next()?, fields.next()?);
        let mut words = fields.filter_map(|mut field| field.pop()).map(|token| token.text).peekable();
        let mut address = if kind == "local" { String::new() } else { words.next()? };
        if let Some(mask) = words.next_if(|word| word.parse::<IpAddr>().is_ok()) {
            let prefix =
                mask.parse().ok().and_then(|mask| ipnet::ip_mask_to_prefix(mask).ok()).map(|it| it.to_string());
            address = format!("{address}/{}", prefix.unwrap_or(mask));
        }
        Some(Self { line: line.to_owned(), kind, databases, users, address, method: words.next()? })
    }

    pub(crate) fn network(&self) -> Option<Network> {
        if self.address == "all" { Some(Network::All) } else { Network::parse(&self.address) }
    }

    /// Whether it matches all clients of the balancers, whatever their addresses are.
    pub(crate) fn is_catch_all(&self, families: Families) -> bool {
        self.network().is_some_and(|network| families.is_catch_all(network))
    }

    /// Whether a client at `address` may get in by this rule. `samenet` stands for `subnets`, and a host name for any address.
    pub(crate) fn may_admit(&self, address: Network, subnets: &BTreeSet<Network>) -> bool {
        let matches = match self.address.as_str() {
            "samenet" => subnets.iter().any(|subnet| subnet.contains(address)),
            "samehost" | "localhost" => address.is_loopback(),
            _ => self.network().is_none_or(|network| network.contains(address)),
        };
        matches && !self.is_local() && !self.rejects()
    }

    pub(crate) fn is_local(&self) -> bool {
        self.kind == "local"
    }

    pub(crate) fn rejects(&self) -> bool {
        self.method == "reject"
    }

    pub(crate) fn asks_for_certificate(&self) -> bool {
        self.method == "cert" || option(&self.line, "clientcert").is_some()
    }

    pub(crate) fn needs_no_password(&self) -> bool {
        matches!(self.method.as_str(), "trust" | "ident")
    }

    /// Whether a role's own password is enough.
    pub(crate) fn accepts_password(&self) -> bool {
        ["scram-sha-256", "md5", "password", "trust"].contains(&self.method.as_str()) && !self.asks_for_certificate()
    }

    /// Whether it admits every role with a password from its network.
    pub(crate) fn admits_everyone(&self) -> bool {
        self.accepts_password() && has_all(&self.databases) && has_all(&self.users)
    }

    /// Whether it rejects every client of its network that may connect at all.
    pub(crate) fn rejects_everyone(&self, tls_required: bool) -> bool {
        let every_type = self.kind == "host" || (tls_required && self.kind == "hostssl");
        self.rejects() && every_type && has_all(&self.databases) && has_all(&self.users)
    }

    pub(crate) fn names_user(&self, name: &str) -> bool {
        self.users.iter().any(|user| user.text == name)
    }

    pub(crate) fn is_only_for(&self, names: &[&str]) -> bool {
        self.users.iter().all(|user| names.contains(&user.text.as_str()))
    }

    pub(crate) fn is_for_all_users(&self) -> bool {
        has_all(&self.users)
    }

    pub(crate) fn is_for_replication(&self) -> bool {
        self.databases.iter().any(|database| database.is_keyword("replication"))
    }

    /// Whether it can only narrow the superuser's access.
    pub(crate) fn rejects_only_superuser(&self) -> bool {
        self.rejects() && self.is_only_for(&[SUPERUSER])
    }

    /// Whether it may match a login of a client that uses TLS if the server does.
    pub(crate) fn may_match_login(&self, database: &str, user: &str, tls: bool) -> bool {
        let other_types = ["local", "hostgssenc", if tls { "hostnossl" } else { "hostssl" }];
        !other_types.contains(&self.kind.as_str())
            && may_match(&self.databases, database)
            && may_match(&self.users, user)
    }

    /// Whether it certainly matches every connection that `other` matches.
    pub(crate) fn shadows(&self, other: &Self) -> bool {
        let kind = self.kind == other.kind || (self.kind == "host" && !other.is_local());
        // `all` does not match physical replication.
        let database = |name: &Token| {
            self.databases.contains(name) || (has_all(&self.databases) && !name.is_keyword("replication"))
        };
        let user = |name: &Token| self.users.contains(name) || has_all(&self.users);
        let address = self.address == other.address
            || self.network().is_some_and(|own| own.contains(other.network().unwrap_or(Network::All)));
        kind && address && other.databases.iter().all(database) && other.users.iter().all(user)
    }
}
