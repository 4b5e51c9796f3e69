//! The facts of a source's servers.

use std::collections::BTreeMap;

use ipnet::IpNet;
use pgha_behavior::logins::Reported;
use pgha_commands::adopt::survey::{Patroni, Postmaster};
use serde::Deserialize;

use super::platform::Platform;

/// All servers of a source, in the order of `adopt.hosts`.
#[derive(Debug, Clone)]
pub(crate) struct Survey {
    pub(crate) servers: Vec<ServerFacts>,
}

impl Survey {
    /// `None` unless exactly one server is writable.
    pub(crate) fn primary(&self) -> Option<&ServerFacts> {
        let mut primaries = self.servers.iter().filter(|server| !server.postgres.in_recovery);
        primaries.next().filter(|_| primaries.next().is_none())
    }
}

/// One running server.
#[derive(Debug, Clone)]
pub(crate) struct ServerFacts {
    /// The host's name in messages.
    pub(crate) name: String,
    pub(crate) platform: Platform,
    pub(crate) postmaster: Postmaster,
    pub(crate) postgres: Postgres,
    /// By database; empty on a standby.
    pub(crate) contents: BTreeMap<String, Contents>,
    pub(crate) patroni: Option<Patroni>,
}

impl ServerFacts {
    /// The running value of a setting that `server.sql` lists.
    pub(crate) fn setting(&self, name: &str) -> &str {
        self.postgres.settings.get(name).map_or("", String::as_str)
    }

    /// The unit in which its manager runs; `None` unless that is Patroni or the distribution's unit.
    pub(crate) fn unit(&self) -> Option<&str> {
        match &self.patroni {
            Some(patroni) => {
                // A process that was started by hand can be in the unit of the login.
                let is_login = ["ssh.", "cron.", "user@"].iter().any(|login| patroni.unit.starts_with(login));
                (!patroni.unit.is_empty() && !patroni.config.is_empty() && !is_login).then_some(patroni.unit.as_str())
            }
            None => Some(self.postmaster.unit.as_str()).filter(|unit| unit.starts_with("postgresql")),
        }
    }
}

/// The result of `server.sql`.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Postgres {
    /// The postmaster's start time, which identifies a server that has several addresses.
    pub(crate) started: String,
    pub(crate) in_recovery: bool,
    /// The host that it streams from.
    pub(crate) upstream: Option<String>,
    /// The size of all databases.
    pub(crate) bytes: u64,
    pub(crate) settings: BTreeMap<String, String>,
    /// What the files, `ALTER SYSTEM` and the command line set, by lower-case name; `None` may be a secret.
    pub(crate) parameters: BTreeMap<String, Option<String>>,
    /// Entries of the files that are invalid or wait for a restart.
    pub(crate) unapplied: Vec<String>,
    /// From a query of its own, like the next.
    #[serde(default)]
    pub(crate) hba: Vec<Reported>,
    /// The host's addresses with their prefix lengths.
    #[serde(default)]
    pub(crate) interfaces: Vec<IpNet>,
    /// `pg_ident.conf` in Base64, if it exists.
    pub(crate) ident: Option<String>,
    pub(crate) bootstrap_superuser: String,
    pub(crate) md5_roles: Vec<String>,
    /// Those that accept connections.
    pub(crate) databases: Vec<String>,
    pub(crate) locales: Vec<String>,
    pub(crate) tablespaces: Vec<String>,
    pub(crate) slots: Vec<Slot>,
    pub(crate) senders: Vec<Sender>,
    pub(crate) subscriptions: Vec<String>,
}

/// A replication slot; a logical one has a database and a plugin.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Slot {
    pub(crate) name: String,
    pub(crate) database: Option<String>,
    pub(crate) plugin: Option<String>,
    pub(crate) active: bool,
}

/// A row of `pg_stat_replication`.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Sender {
    pub(crate) user: String,
    pub(crate) address: Option<String>,
    /// Not a logical consumer, a base backup or `pg_receivewal`.
    pub(crate) is_standby: bool,
}

/// The result of `database.sql`.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Contents {
    pub(crate) extensions: Vec<String>,
    /// Those of C functions.
    pub(crate) libraries: Vec<String>,
    /// Those of libc collations.
    pub(crate) locales: Vec<String>,
    pub(crate) uses_icu: bool,
    pub(crate) unlogged_tables: u64,
}
