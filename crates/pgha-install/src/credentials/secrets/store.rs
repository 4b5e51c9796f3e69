//! The passwords of a cluster in memory: generates the missing ones, looks them up, and saves them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use pgha_core::config::REPLICATION_USER;
use pgha_inventory::model::Cluster;
use rand::RngExt as _;
use rand::distr::Alphanumeric;

use super::error::SecretsError;
use super::keys::{
    FIRST_INSTALLATION, INSTALLATION, REPLICATION_USERNAME, REPOSITORY, is_hash, keys, owner_keys, role_key, unusable,
    written_key,
};
use super::sites::{OtherFile, import_external};
use super::tentative::Tentative;
use super::{file, unknown};

/// The length of a generated password: 24 letters and digits are 142 bits.
pub(super) const LENGTH: usize = 24;

/// The passwords of one cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct Secrets {
    pub(super) path: PathBuf,
    pub(super) values: BTreeMap<String, String>,
    pub(super) tentative: Tentative,
    /// The keys whose values are placeholders. `values` lists them, too, but as one text.
    pub(super) placeholders: BTreeSet<String>,
    pub(super) unsaved: bool,
    /// Whether the file has previous passwords, which stay in use until the hosts have these.
    pub(super) replaces: bool,
    pub(super) is_new: bool,
    pub(super) other_site: Option<OtherFile>,
    /// About the text of the file.
    pub(crate) warnings: Vec<String>,
}

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Secrets({})", self.path.display())
    }
}

impl Secrets {
    /// Reads the file next to `inventory` and generates what is missing. Nothing is written before [`Secrets::save`].
    pub fn load(inventory: &Path, cluster: &Cluster) -> Result<Self, SecretsError> {
        let path = file::beside(inventory);
        let stored = file::read(&path)?;
        let (mut values, other_site) = (stored.clone(), OtherFile::of(cluster));
        if let Some(other) = &other_site {
            other.import(&mut values)?;
        }
        import_external(cluster, &mut values)?;
        let has_imported = values != stored;
        let declared = cluster.roles.iter().filter(|role| role.uses_password()).map(|role| role_key(&role.name));
        // Without a key in the inventory, only the hosts know whether the S3 repository is encrypted.
        let passphrase = cluster.s3().filter(|s3| s3.encrypt.is_none()).map(|_| REPOSITORY.to_owned());
        let tentative: BTreeSet<String> = declared.chain(passphrase).filter(|key| !values.contains_key(key)).collect();
        values.extend(tentative.iter().map(|key| (key.clone(), generate())));
        let mut missing = unknown::listed(&values);
        missing.retain(|key| !values.contains_key(key));
        unknown::set(&mut values, &missing);
        // Random placeholders, so that a role that has to be created never gets an empty password.
        values.extend(missing.iter().map(|key| (key.clone(), generate())));
        let before = values.len();
        let is_new = stored.is_empty();
        for key in keys(cluster) {
            values.entry(key).or_insert_with(generate);
        }
        values.entry(INSTALLATION.to_owned()).or_insert_with(generate);
        values.entry("rest_username".to_owned()).or_insert_with(|| "pgha".to_owned());
        let warnings = file::warnings(&path);
        Ok(Self {
            unsaved: has_imported || values.len() != before,
            tentative: Tentative::new(tentative),
            placeholders: missing.into_iter().collect(),
            replaces: false,
            is_new,
            path,
            values,
            other_site,
            warnings,
        })
    }

    /// One sentence for each password that not every program can use.
    pub(crate) fn unusable(&self, cluster: &Cluster) -> Vec<String> {
        let sentence =
            |key: &String| Some(format!("{key} in {} {}", self.path.display(), unusable(key, self.get(key))?));
        let mut used = keys(cluster);
        used.extend(cluster.s3().filter(|s3| s3.encrypt.is_none()).map(|_| REPOSITORY.to_owned()));
        used.iter().filter_map(sentence).collect()
    }

    /// Why entries of `[[roles]]` cannot get their passwords from this file, each with its remedy.
    pub(crate) fn role_conflicts(&self, cluster: &Cluster) -> Vec<(String, &'static str)> {
        let (mut sharing, path) = (BTreeMap::<String, Vec<&str>>::new(), self.path.display());
        for role in cluster.password_roles() {
            sharing.entry(role_key(role)).or_default().push(role);
        }
        let conflict = |role: &str| {
            let (key, written) = (role_key(role), written_key(role));
            if let Some(other) = sharing.get(&key).into_iter().flatten().find(|other| **other != role) {
                let what = format!("the roles {role} and {other} would share the key {written} in {path}");
                return Some((what, "rename one of them, or give it `password = false`"));
            }
            is_hash(self.get(&key)).then(|| {
                let help = "give the password itself, or delete the key: an existing role then keeps its password";
                (format!("{written} in {path} is a password hash, which would become the password"), help)
            })
        };
        cluster.roles.iter().filter(|role| role.uses_password()).filter_map(|role| conflict(&role.name)).collect()
    }

    /// Whether the file has the password of a role. Hosts have only the verifier of an application's.
    pub(crate) fn knows_password(&self, role: &str) -> bool {
        let key = role_key(role);
        self.values.contains_key(&key) && !self.placeholders.contains(&key) && !self.tentative.keys().contains(&key)
    }

    /// Stores the passwords that were generated for entries of `[[roles]]`, because the roles are about to get them.
    pub(crate) fn confirm_passwords(&self, roles: &[&str]) -> Result<(), SecretsError> {
        self.confirm(roles.iter().copied().map(role_key).collect())
    }

    /// The same for the passphrase, because a repository is about to be encrypted with it.
    pub(crate) fn confirm_passphrase(&self) -> Result<(), SecretsError> {
        self.confirm(BTreeSet::from([REPOSITORY.to_owned()]))
    }

    /// Whether the file has a passphrase. If not, no repository has been encrypted with it.
    pub(crate) fn knows_passphrase(&self) -> bool {
        self.values.contains_key(REPOSITORY) && !self.tentative.keys().contains(REPOSITORY)
    }

    fn confirm(&self, mut keys: BTreeSet<String>) -> Result<(), SecretsError> {
        keys.retain(|key| self.tentative.keys().contains(key));
        if keys.is_empty() {
            return Ok(());
        }
        // The file may list pending passwords that `values` does not.
        let mut stored = file::read(&self.path)?;
        let mut missing = unknown::listed(&stored);
        missing.retain(|key| !keys.contains(key));
        unknown::set(&mut stored, &missing);
        stored.extend(keys.iter().map(|key| (key.clone(), self.get(key).to_owned())));
        file::write(&self.path, &stored)?;
        self.tentative.keys().retain(|key| !keys.contains(key));
        self.other_site.as_ref().map_or(Ok(()), |other| other.export(&stored))
    }

    /// Names the secrets that `reclaim` has left open because a host was unreachable.
    pub(crate) fn unreclaimed(&self, cluster: &Cluster) -> Option<String> {
        let (mut open, needed, owners) = (unknown::listed(&self.values), keys(cluster), owner_keys(cluster));
        open.retain(|key| !owners.contains(key) && needed.contains(key));
        (!open.is_empty()).then(|| format!("{} still lacks {}", self.path.display(), open.join(", ")))
    }

    /// Writes the file if anything was generated, and the shared passwords into that of the other site.
    pub fn save(&self) -> Result<(), SecretsError> {
        if !self.unsaved {
            return Ok(());
        }
        let old = self.previous_file();
        // The passwords that an interrupted run saved there may still be in use.
        if self.replaces && !old.exists() {
            std::fs::copy(&self.path, &old).map_err(|source| SecretsError::Io { path: old, source })?;
        }
        if let Some(other) = &self.other_site {
            other.export(&unknown::without_placeholders(&self.without_tentative(self.values.clone())))?;
        }
        self.write(self.values.clone())
    }

    pub(super) fn write(&self, values: BTreeMap<String, String>) -> Result<(), SecretsError> {
        file::write(&self.path, &self.without_tentative(values))
    }

    fn without_tentative(&self, mut values: BTreeMap<String, String>) -> BTreeMap<String, String> {
        values.retain(|key, _| !self.tentative.keys().contains(key));
        values
    }

    /// The copy of the previous passwords during a rotation.
    pub(super) fn previous_file(&self) -> PathBuf {
        self.path.with_extension("toml.old")
    }

    /// Whether all passwords were generated just now because there was no file.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// The path of the secrets file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The installation ID, generated with the first passwords.
    pub fn installation(&self) -> &str {
        self.get(INSTALLATION)
    }

    /// The installation ID of the site that has created the catalog.
    pub(crate) fn first_installation(&self) -> &str {
        self.values.get(FIRST_INSTALLATION).map_or(self.installation(), String::as_str)
    }

    /// The name of the replication role.
    pub fn replication_user(&self) -> &str {
        self.values.get(REPLICATION_USERNAME).map_or(REPLICATION_USER, String::as_str)
    }

    /// The name that one of pgha's roles has in the database.
    pub(crate) fn actual_role<'a>(&'a self, role: &'a str) -> &'a str {
        if role == REPLICATION_USER { self.replication_user() } else { role }
    }

    /// The value of a key; empty if the file lacks it and the cluster does not need it.
    pub fn get(&self, key: &str) -> &str {
        self.values.get(key).map_or("", String::as_str)
    }

    /// All values except the names of users, the counter and the lists of keys.
    pub(crate) fn confidential(&self) -> impl Iterator<Item = &str> {
        let ends = ["_password", "_passphrase", "_secret", "_key", INSTALLATION];
        let entries = self.values.iter().filter(move |(key, _)| ends.iter().any(|end| key.ends_with(end)));
        entries.map(|(_, value)| value.as_str())
    }

    /// The passphrase of an encrypted archive.
    pub fn repository_passphrase(&self) -> &str {
        self.get(REPOSITORY)
    }

    /// The password of a database role.
    pub fn role_password(&self, role: &str) -> &str {
        self.get(&role_key(if role == self.replication_user() { REPLICATION_USER } else { role }))
    }
}

pub(super) fn generate() -> String {
    rand::rng().sample_iter(Alphanumeric).take(LENGTH).map(char::from).collect()
}
