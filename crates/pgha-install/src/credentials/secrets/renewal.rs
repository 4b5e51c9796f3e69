//! Password rotation: generates new passwords, and tracks those that the database does not have yet.

use std::collections::BTreeSet;
use std::io;

use pgha_inventory::model::Cluster;

use super::error::SecretsError;
use super::keys::{
    ENSEMBLE, GENERATION, POOLER_AUTH, POOLER_CONSOLE, ROLES, SERVICES, TO_SET, generation, owner_key, role_key,
};
use super::store::{Secrets, generate};
use super::{key_list, unknown};

/// The passwords to replace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Renewal {
    /// Those of members, HAProxy, PgBouncer and operators. Nothing is restarted.
    Members,
    /// That of ZooKeeper's superuser. The servers are restarted one at a time.
    Ensemble,
    /// Those of applications' roles.
    Owners(Vec<String>),
}

impl Secrets {
    /// A copy with new passwords, which a run then applies to the hosts and the database.
    #[must_use]
    pub fn renewed(&self, change: &Renewal) -> Self {
        let keys: Vec<String> = match change {
            Renewal::Members => {
                let services = SERVICES.iter().map(|name| format!("{name}_password")).filter(|key| key != ENSEMBLE);
                let pooler = [POOLER_AUTH, POOLER_CONSOLE].map(str::to_owned);
                services.chain(pooler.into_iter().filter(|key| self.values.contains_key(key))).collect()
            }
            Renewal::Ensemble => vec![ENSEMBLE.to_owned()],
            Renewal::Owners(owners) => owners.iter().map(|owner| owner_key(owner)).collect(),
        };
        let mut values = self.values.clone();
        let mut to_set = self.to_set();
        let in_database = |key: &&String| ROLES.iter().any(|(_, of)| of == key) || matches!(change, Renewal::Owners(_));
        to_set.extend(keys.iter().filter(in_database).cloned());
        if !to_set.is_empty() {
            values.insert(TO_SET.to_owned(), key_list::join(&Vec::from_iter(to_set)));
        }
        let mut missing = unknown::listed(&values);
        missing.retain(|key| !keys.contains(key));
        unknown::set(&mut values, &missing);
        let tentative = self.tentative.clone();
        tentative.keys().retain(|key| !keys.contains(key));
        values.extend(keys.into_iter().map(|key| (key, generate())));
        values.insert(GENERATION.to_owned(), self.generation().saturating_add(1).to_string());
        let placeholders = missing.into_iter().collect();
        Self { values, tentative, placeholders, unsaved: true, replaces: true, ..self.clone() }
    }

    /// The number of renewals so far.
    pub(crate) fn generation(&self) -> u32 {
        generation(&self.values)
    }

    /// Whether this is a renewal that has to write to the database.
    pub(crate) fn renews_roles(&self) -> bool {
        self.replaces && !self.to_set().is_empty()
    }

    fn to_set(&self) -> BTreeSet<String> {
        key_list::split(self.get(TO_SET)).into_iter().collect()
    }

    /// Whether a role's new password still has to be set in the database.
    pub(crate) fn is_rotating(&self, role: &str) -> bool {
        self.to_set().contains(&role_key(role))
    }

    /// The roles whose passwords still have to be set in the database.
    pub fn changed_roles(&self, cluster: &Cluster) -> Vec<String> {
        let owners = cluster.password_roles().into_iter().map(|owner| (owner, owner_key(owner)));
        let roles = ROLES.into_iter().map(|(role, key)| (role, key.to_owned())).chain(owners);
        let changed = self.to_set();
        roles.filter(|(_, key)| changed.contains(key.as_str())).map(|(role, _)| role.to_owned()).collect()
    }

    /// Records that these roles' passwords must be set in the database, so that the next run does it after an
    /// interruption.
    pub(crate) fn mark_pending(&self, roles: &[String]) -> Result<(), SecretsError> {
        let keys = roles.iter().map(String::as_str).map(role_key);
        let pending: BTreeSet<String> = self.to_set().into_iter().chain(keys).collect();
        if pending.len() == self.to_set().len() {
            return Ok(());
        }
        let mut values = self.values.clone();
        values.insert(TO_SET.to_owned(), key_list::join(&Vec::from_iter(pending)));
        self.write(values)
    }

    /// Records that the database has all passwords.
    pub fn clear_pending(&self) -> Result<(), SecretsError> {
        let mut values = self.values.clone();
        values.remove(TO_SET);
        self.write(values)
    }

    /// Removes the copy of the previous passwords, once all hosts have the new ones.
    pub(crate) fn remove_previous(&self) -> Result<(), SecretsError> {
        match std::fs::remove_file(self.previous_file()) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(SecretsError::Io { path: self.previous_file(), source })
            }
            _ => Ok(()),
        }
    }
}
