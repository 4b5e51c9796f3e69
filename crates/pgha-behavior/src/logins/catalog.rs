//! The roles and databases that both sides share.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::method::Password;

/// What a login can name.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct Catalog {
    /// The roles with `LOGIN`.
    pub roles: Vec<Role>,
    /// The databases that accept connections.
    pub databases: BTreeSet<String>,
    /// The names that each regular expression of the rules matches, as PostgreSQL evaluates it.
    pub patterns: BTreeMap<String, BTreeSet<String>>,
}

/// A role with `LOGIN`.
#[derive(Debug, Clone, Deserialize)]
pub struct Role {
    /// Its name.
    pub name: String,
    /// The roles of which it is a member, directly or not.
    pub groups: BTreeSet<String>,
    /// How its password is stored.
    pub password: Password,
    /// Whether it has `SUPERUSER`.
    pub is_superuser: bool,
    /// Whether it may start physical replication.
    pub replicates: bool,
}

impl Role {
    pub(super) fn is_member_of(&self, group: &str) -> bool {
        self.name == group || self.groups.contains(group)
    }
}

/// What a client requests.
#[derive(Debug, Clone, Copy)]
pub struct Login<'a> {
    /// The role.
    pub role: &'a Role,
    /// `None` for physical replication.
    pub database: Option<&'a str>,
}
