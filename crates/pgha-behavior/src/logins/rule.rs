//! One line of `pg_hba.conf`, and the logins that it matches. It follows `check_hba` in `hba.c`.

use std::net::IpAddr;

use ipnet::IpNet;
use pgha_core::postgres::hba::{Token, fields};
use pgha_core::postgres::version::PgVersion;

use super::catalog::{Catalog, Role};
use super::method::{Check, Method, Options, Password};

/// How a client is connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    /// The Unix socket.
    Socket,
    /// TCP without encryption.
    Plain,
    /// TCP with TLS.
    Tls,
    /// TCP with GSSAPI encryption.
    Gss,
}

/// An entry in the list of databases or users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Name {
    All,
    SameUser,
    SameRole,
    Replication,
    Group(String),
    Pattern(String),
    Exact(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Address {
    Networks(Vec<IpNet>),
    SameHost,
    SameNet,
    /// A host name, a suffix of names, or an address whose mask has gaps: any client may or may not match it.
    Host(String),
}

/// A valid line that is neither blank nor an include directive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// Without the options, which may have secrets.
    pub(super) text: String,
    pub(super) transports: &'static [Transport],
    pub(super) databases: Vec<Name>,
    pub(super) users: Vec<Name>,
    pub(super) address: Address,
    pub(super) check: Check,
    pub(super) options: Options,
}

impl Rule {
    /// The rules among `lines`, as a server of this version reads them.
    pub fn parse_all(lines: impl IntoIterator<Item = impl AsRef<str>>, version: PgVersion) -> Vec<Self> {
        lines.into_iter().filter_map(|line| Self::parse(line.as_ref(), version)).collect()
    }

    fn parse(line: &str, version: PgVersion) -> Option<Self> {
        use Transport::{Gss, Plain, Socket, Tls};
        let mut fields = fields(line).into_iter();
        let (kind, databases, users) = (fields.next()?.pop()?.text, fields.next()?, fields.next()?);
        let transports: &[Transport] = match kind.as_str() {
            "local" => &[Socket],
            "host" => &[Plain, Tls, Gss],
            "hostssl" => &[Tls],
            "hostnossl" => &[Plain, Gss],
            "hostgssenc" => &[Gss],
            "hostnogssenc" => &[Plain, Tls],
            _ => return None,
        };
        let mut words = fields.flatten().map(|token| token.text).peekable();
        let mut address = if kind == "local" { String::new() } else { words.next()? };
        if let Some(mask) = words.next_if(|word| word.parse::<IpAddr>().is_ok()) {
            let prefix = mask.parse().ok().and_then(|mask| ipnet::ip_mask_to_prefix(mask).ok());
            address = format!("{address}/{}", prefix.map_or(mask, |prefix| prefix.to_string()));
        }
        let check = match Check::parse(&words.next()?)? {
            Check::External("ident") if kind == "local" => Check::External("peer"),
            check => check,
        };
        let list = |tokens: &[Token]| tokens.iter().map(Token::to_string).collect::<Vec<_>>().join(",");
        let text = [kind, list(&databases), list(&users), address.clone(), check.to_string()];
        Some(Self {
            text: text.into_iter().filter(|it| !it.is_empty()).collect::<Vec<_>>().join(" "),
            transports,
            databases: databases.iter().map(|token| database(token, version)).collect(),
            users: users.iter().map(|token| user(token, version)).collect(),
            address: Address::parse(&address),
            check,
            options: words.filter_map(|word| option(&word, check)).collect(),
        })
    }

    /// Its regular expressions, for [`Catalog::patterns`].
    pub fn patterns(&self) -> impl Iterator<Item = &str> {
        self.databases.iter().chain(&self.users).filter_map(|name| match name {
            Name::Pattern(pattern) => Some(pattern.as_str()),
            _ => None,
        })
    }

    pub(super) fn method(&self, password: Password) -> Method<'_> {
        Method::new(self.check.with(password), &self.options)
    }

    pub(super) fn matches_role(&self, role: &Role, catalog: &Catalog) -> bool {
        self.users.iter().any(|name| match name {
            Name::Group(group) => role.is_member_of(group),
            name => name.matches(&role.name, catalog),
        })
    }

    /// `database` is `None` for physical replication. Without a role, `sameuser` and `samerole` do not match.
    pub(super) fn matches_database(&self, database: Option<&str>, role: Option<&Role>, catalog: &Catalog) -> bool {
        let Some(database) = database else { return self.databases.contains(&Name::Replication) };
        self.databases.iter().any(|name| match name {
            Name::SameUser => role.is_some_and(|role| role.name == database),
            Name::SameRole => role.is_some_and(|role| role.is_member_of(database)),
            name => name.matches(database, catalog),
        })
    }
}

impl Name {
    fn matches(&self, name: &str, catalog: &Catalog) -> bool {
        match self {
            Self::All => true,
            Self::Exact(own) => own == name,
            Self::Pattern(pattern) => catalog.patterns.get(pattern).is_some_and(|names| names.contains(name)),
            Self::SameUser | Self::SameRole | Self::Replication | Self::Group(_) => false,
        }
    }

    fn parse(token: &Token, version: PgVersion) -> Self {
        match token.text.strip_prefix('/') {
            Some(pattern) if version.has_hba_includes_and_patterns() => Self::Pattern(pattern.to_owned()),
            _ if token.is_keyword("all") => Self::All,
            // The members of a file that the server has not expanded are as unknown as those of a group.
            _ if token.text.starts_with('@') && token.is_keyword(&token.text) => Self::Group(token.text.clone()),
            _ => Self::Exact(token.text.clone()),
        }
    }
}

fn database(token: &Token, version: PgVersion) -> Name {
    let keywords = [
        ("sameuser", Name::SameUser),
        ("samerole", Name::SameRole),
        ("samegroup", Name::SameRole),
        ("replication", Name::Replication),
    ];
    let keyword = keywords.into_iter().find(|(word, _)| token.is_keyword(word));
    keyword.map_or_else(|| Name::parse(token, version), |(_, name)| name)
}

fn user(token: &Token, version: PgVersion) -> Name {
    let group = token.text.strip_prefix('+').filter(|_| token.is_keyword(&token.text));
    group.map_or_else(|| Name::parse(token, version), |group| Name::Group(group.to_owned()))
}

/// Leaves out secrets, the file with the bind password, and what `cert` implies.
fn option(word: &str, check: Check) -> Option<(String, String)> {
    let (name, value) = word.split_once('=').unwrap_or((word, ""));
    let is_left_out = ["ldapbindpasswd", "radiussecrets"].contains(&name)
        || (check == Check::External("ldap") && name.starts_with('@'))
        || (check == Check::External("cert") && name == "clientcert");
    (!is_left_out).then(|| (name.to_owned(), value.to_owned()))
}

impl Address {
    /// A `local` rule has no address, and matches like `all`.
    fn parse(text: &str) -> Self {
        let network = |text: &str| {
            let (address, prefix) = text.split_once('/')?;
            Some(IpNet::new(address.parse().ok()?, prefix.parse().ok()?).ok()?.trunc())
        };
        let networks = |texts: [&str; 2]| Self::Networks(texts.into_iter().filter_map(network).collect());
        match text {
            "" | "all" => networks(["0.0.0.0/0", "::/0"]),
            "localhost" => networks(["127.0.0.1/32", "::1/128"]),
            "samehost" => Self::SameHost,
            "samenet" => Self::SameNet,
            _ => network(text).map_or_else(|| Self::Host(text.to_lowercase()), |it| Self::Networks(vec![it])),
        }
    }
}
