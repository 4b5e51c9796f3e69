//! Plans the PostgreSQL roles, passwords and databases.

use std::collections::BTreeMap;

use serde::Serialize;

use super::host::{HostPlan, Item};
use crate::credentials::secrets::ROLES;
use crate::host::facts::Facts;
use crate::inventory::model::Database;
use crate::resource::ChangeKind;
use crate::roles::pgbouncer::lookup::{self, LookupChange};
use crate::roles::postgres::has_current_passwords;
use crate::roles::postgres::names::SECRETS;
use crate::roles::{Blueprint, site};

/// The changes inside PostgreSQL.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct DatabasePlan {
    /// Database owners to create.
    pub owners: Vec<String>,
    /// Roles whose password changes.
    pub passwords: Vec<String>,
    /// Whether the members' passwords differ from the secrets file although no change was requested.
    pub other_passwords: bool,
    /// Databases to create.
    pub databases: Vec<Database>,
    /// The changes of the roles and the function that the pooler uses.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pooler: Vec<LookupChange>,
}

impl DatabasePlan {
    /// Compares the inventory's databases with those that the primary, if there is one, has.
    pub fn make(blueprint: &Blueprint, all: &BTreeMap<String, Facts>, hosts: &[HostPlan]) -> Self {
        let cluster = &blueprint.cluster;
        // The catalog is the source's. The first run after a promotion creates what is missing.
        if site::is_standby(cluster, all) {
            return Self::default();
        }
        let (mut passwords, mut other_passwords) = (blueprint.secrets.changed_roles(cluster), false);
        // If the members' secrets change, it is unknown which passwords PostgreSQL has.
        let secrets = format!("file {SECRETS}");
        let other = |item: &Item| item.id == secrets && item.change.kind == ChangeKind::Update;
        let is_current = |host: &HostPlan| all.get(&host.host).is_some_and(|it| has_current_passwords(blueprint, it));
        if hosts.iter().any(|host| host.items.iter().any(other) && !is_current(host)) {
            let missing = ROLES.iter().filter(|(role, _)| !passwords.iter().any(|known| known == role));
            let missing: Vec<String> = missing.map(|(role, _)| (*role).to_owned()).collect();
            other_passwords = !missing.is_empty();
            passwords.extend(missing);
        }
        passwords.retain(|role| cluster.sets_password_of(role));
        let primary = all.values().find(|facts| facts.is_primary());
        let has_role = |name: &str| primary.is_some_and(|facts| facts.roles.contains(name));
        let has_database = |name: &str| primary.is_some_and(|facts| facts.databases.contains(name));
        Self {
            owners: cluster.owners().into_iter().filter(|owner| !has_role(owner)).map(str::to_owned).collect(),
            passwords,
            other_passwords,
            databases: cluster.databases.iter().filter(|database| !has_database(&database.name)).cloned().collect(),
            pooler: lookup::changes(blueprint, all),
        }
    }

    /// Whether there is nothing to change.
    pub fn is_empty(&self) -> bool {
        self.owners.is_empty() && self.passwords.is_empty() && self.databases.is_empty() && self.pooler.is_empty()
    }
}
