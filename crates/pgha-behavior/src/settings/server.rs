//! The settings of a running server. Values may be secrets, so no type here can be printed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// Parameters by their names in lower case, or environment variables.
pub type Values = BTreeMap<String, String>;

/// A message lists no more roles or databases.
const LISTED: usize = 10;

/// What a new session gets.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Server {
    /// All parameters, before the settings of roles and databases apply.
    pub settings: BTreeMap<String, Setting>,
    /// The entries of the files that a clone gets, and pgha does not write.
    pub included: Values,
    /// Those of `ALTER SYSTEM`, which a clone does not get.
    pub altered: Values,
    /// The entries of `pg_db_role_setting`, which move with the data.
    pub overrides: Vec<Override>,
    /// Those that can log in.
    pub roles: Vec<String>,
    /// Those that accept connections, without templates.
    pub databases: Vec<String>,
    /// The clients in `synchronous_standby_names` that are no standbys, such as `pg_receivewal` or a subscription.
    pub synchronous_consumers: Vec<String>,
}

/// A row of `pg_settings`, or a custom parameter that no loaded library defines.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Setting {
    /// In its unit.
    pub value: String,
    /// The value is not the built-in default.
    pub is_set: bool,
    /// The built-in default.
    pub default: Option<String>,
    /// In English.
    pub category: String,
    /// As in `integer`.
    pub vartype: String,
    /// As in `8kB`.
    pub unit: Option<String>,
}

/// A parameter that `ALTER ROLE` or `ALTER DATABASE` has set.
#[derive(Clone, Serialize, Deserialize)]
pub struct Override {
    /// In lower case.
    pub name: String,
    /// `None` for all.
    pub role: Option<String>,
    /// `None` for all.
    pub database: Option<String>,
}

impl Server {
    /// The parameters that do not have their built-in default.
    pub fn configured(&self) -> Values {
        self.settings.iter().filter(|(_, it)| it.is_set).map(|(name, it)| (name.clone(), it.value.clone())).collect()
    }

    /// Names the roles and databases whose sessions get the server's value of a parameter; `None` if all have their own.
    pub(super) fn affected(&self, name: &str) -> Option<String> {
        let overrides = self.overrides.iter().filter(|it| it.name == name);
        let own: BTreeSet<_> = overrides.map(|it| (it.role.as_deref(), it.database.as_deref())).collect();
        if own.is_empty() {
            return Some("all roles and databases".to_owned());
        }
        let mut roles: Vec<&str> = self.roles.iter().map(String::as_str).collect();
        roles.retain(|role| !own.contains(&(None, None)) && !own.contains(&(Some(*role), None)));
        let mut databases: Vec<&str> = self.databases.iter().map(String::as_str).collect();
        databases.retain(|database| !own.contains(&(None, Some(*database))));
        roles.retain(|role| databases.iter().any(|database| !own.contains(&(Some(*role), Some(*database)))));
        databases.retain(|database| roles.iter().any(|role| !own.contains(&(Some(*role), Some(*database)))));
        (!roles.is_empty()).then(|| format!("the roles {} in the databases {}", listed(&roles), listed(&databases)))
    }
}

fn listed(names: &[&str]) -> String {
    let first: Vec<String> = names.iter().take(LISTED).map(|name| name.escape_debug().to_string()).collect();
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
