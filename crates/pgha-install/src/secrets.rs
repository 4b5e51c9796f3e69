//! Passwords: generated once, kept beside the inventory where only its owner reads them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use rand::Rng as _;
use rand::distr::Alphanumeric;

use pgha_core::config::{REPLICATION_USER, REWIND_USER, SUPERUSER};

use crate::cluster::{Archive, Cluster};
use crate::replace;

/// Letters and digits in a generated password: 24 of 62 are 142 bits.
const LENGTH: usize = 24;
/// What has a password of its own, beside the roles that own databases.
const SERVICES: [&str; 6] = ["superuser", "replication", "rewind", "rest", "haproxy_stats", "zookeeper"];
/// That of its administrator.
const ENSEMBLE: &str = "zookeeper_password";
/// The key of an id, which is no secret: hosts say by it which inventory manages them.
const INSTALLATION: &str = "installation";
/// The key of what a run has to tell the database still: other keys of the file.
const TO_SET: &str = "to_set";
/// The key of what the archive is encrypted with. It is never another one: pgBackRest encrypts a repository once.
const REPOSITORY: &str = "repository_passphrase";
/// Roles of the cluster's own, and what their passwords are called.
pub(crate) const ROLES: [(&str, &str); 3] =
    [(SUPERUSER, "superuser_password"), (REPLICATION_USER, "replication_password"), (REWIND_USER, "rewind_password")];
const HEADER: &str = "# Passwords of the cluster, made by pgha-install. Keep this file: without it the installer makes new ones, and\n\
                      # the roles of a cluster that exists keep the old ones.\n";

/// The passwords of one cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct Secrets {
    path: PathBuf,
    values: BTreeMap<String, String>,
    incomplete_on_disk: bool,
    /// The file has others, which are good until the hosts have these.
    replaces: bool,
    is_new: bool,
}

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Secrets({})", self.path.display())
    }
}

/// Which passwords others take the place of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Renewal {
    /// What members, balancers and operators log in with. Nothing is restarted for it.
    Members,
    /// That of ZooKeeper's administrator, for which its servers are restarted, one at a time.
    Ensemble,
    /// Those of roles that own databases.
    Owners(Vec<String>),
}

/// Passwords that cannot be read or kept.
#[derive(Debug, thiserror::Error)]
pub enum SecretsError {
    /// The file cannot be read or written.
    #[error("the secrets file {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The file holds something else. The text is never quoted.
    #[error("the secrets file {}: {why}", path.display())]
    Text {
        /// The file.
        path: PathBuf,
        /// Why.
        why: String,
    },
    /// Others may read the file.
    #[error("the secrets file {} can be read by others (mode {mode:04o}): chmod 600 it", path.display())]
    Exposed {
        /// The file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
}

impl Secrets {
    /// Reads the file beside `inventory` and makes up what it lacks. Nothing is written before [`Secrets::save`].
    pub fn load(inventory: &Path, cluster: &Cluster) -> Result<Self, SecretsError> {
        let path = inventory.with_extension("secrets.toml");
        let io = |source| SecretsError::Io { path: path.clone(), source };
        let mut values: BTreeMap<String, String> = match std::fs::read_to_string(&path) {
            Ok(text) => {
                let mode = mode(&path).map_err(io)?;
                if mode & 0o077 != 0 {
                    return Err(SecretsError::Exposed { path, mode });
                }
                toml::from_str(&text).map_err(|error| SecretsError::Text {
                    path: path.clone(),
                    why: format!("expected lines of the form name = \"password\": {}", error.message()),
                })?
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => BTreeMap::new(),
            Err(error) => return Err(io(error)),
        };
        let before = values.len();
        let is_new = values.is_empty();
        for key in keys(cluster) {
            if let Some(why) = unusable(&key, values.entry(key.clone()).or_insert_with(generate)) {
                return Err(SecretsError::Text {
                    path,
                    why: format!("{key} {why}: change it, or delete it to have one generated"),
                });
            }
        }
        values.entry(INSTALLATION.to_owned()).or_insert_with(generate);
        values.entry("rest_username".to_owned()).or_insert_with(|| "pgha".to_owned());
        Ok(Self { incomplete_on_disk: values.len() != before, replaces: false, is_new, path, values })
    }

    /// Writes the file if it lacks something.
    pub fn save(&self) -> Result<(), SecretsError> {
        if !self.incomplete_on_disk {
            return Ok(());
        }
        let old = self.former();
        // What an earlier run has left there may be good still.
        if self.replaces && !old.exists() {
            std::fs::copy(&self.path, &old).map_err(|source| SecretsError::Io { path: old, source })?;
        }
        self.write(&self.values)
    }

    fn write(&self, values: &BTreeMap<String, String>) -> Result<(), SecretsError> {
        let text = format!("{HEADER}{}", toml::to_string(values).unwrap_or_default());
        replace::private(&self.path, text.as_bytes())
            .map_err(|source| SecretsError::Io { path: self.path.clone(), source })
    }

    /// The same with others in the place of some. A run brings them to the hosts and to the database.
    #[must_use]
    pub fn renewed(&self, change: &Renewal) -> Self {
        let keys: Vec<String> = match change {
            Renewal::Members => {
                SERVICES.iter().map(|name| format!("{name}_password")).filter(|key| key != ENSEMBLE).collect()
            }
            Renewal::Ensemble => vec![ENSEMBLE.to_owned()],
            Renewal::Owners(owners) => owners.iter().map(|owner| owner_key(owner)).collect(),
        };
        let mut values = self.values.clone();
        let mut to_set: BTreeSet<&str> = self.to_set().collect();
        let in_database = |key: &&String| ROLES.iter().any(|(_, of)| of == key) || matches!(change, Renewal::Owners(_));
        to_set.extend(keys.iter().filter(in_database).map(String::as_str));
        if !to_set.is_empty() {
            values.insert(TO_SET.to_owned(), to_set.into_iter().collect::<Vec<_>>().join(" "));
        }
        values.extend(keys.into_iter().map(|key| (key, generate())));
        Self { values, incomplete_on_disk: true, replaces: true, ..self.clone() }
    }

    /// Where the passwords of before are kept, until nobody takes them any more.
    fn former(&self) -> PathBuf {
        self.path.with_extension("toml.old")
    }

    fn to_set(&self) -> impl Iterator<Item = &str> {
        self.get(TO_SET).split_whitespace()
    }

    /// Roles whose passwords are others here than in the database.
    pub fn changed_roles(&self, cluster: &Cluster) -> Vec<String> {
        let owners = cluster.owners().into_iter().map(|owner| (owner, owner_key(owner)));
        let roles = ROLES.into_iter().map(|(role, key)| (role, key.to_owned())).chain(owners);
        let changed: BTreeSet<&str> = self.to_set().collect();
        roles.filter(|(_, key)| changed.contains(key.as_str())).map(|(role, _)| role.to_owned()).collect()
    }

    /// Writes down that the database has to be told these roles' passwords: a run that is broken off leaves that to the next.
    pub(crate) fn owe(&self, roles: &[String]) -> Result<(), SecretsError> {
        let key = |role: &String| {
            let own = ROLES.iter().find(|(own, _)| own == role);
            own.map_or_else(|| owner_key(role), |(_, key)| (*key).to_owned())
        };
        let owed: BTreeSet<String> = self.to_set().map(str::to_owned).chain(roles.iter().map(key)).collect();
        if owed.len() == self.to_set().count() {
            return Ok(());
        }
        let mut values = self.values.clone();
        values.insert(TO_SET.to_owned(), owed.into_iter().collect::<Vec<_>>().join(" "));
        self.write(&values)
    }

    /// The database has them.
    pub fn are_set(&self) -> Result<(), SecretsError> {
        let mut values = self.values.clone();
        values.remove(TO_SET);
        self.write(&values)
    }

    /// All hosts have them: nobody needs those of before any more.
    pub(crate) fn are_known(&self) -> Result<(), SecretsError> {
        match std::fs::remove_file(self.former()) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(SecretsError::Io { path: self.former(), source })
            }
            _ => Ok(()),
        }
    }

    /// Whether all of them are made up: there was no file.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Where the passwords are kept.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// An id of the installation, made with the first passwords.
    pub fn installation(&self) -> &str {
        self.get(INSTALLATION)
    }

    /// One of them; empty when nobody asked for it in time.
    pub fn get(&self, key: &str) -> &str {
        self.values.get(key).map_or("", String::as_str)
    }

    /// What the archive is encrypted with, where it is.
    pub fn of_archive(&self) -> &str {
        self.get(REPOSITORY)
    }

    /// Password of a role of the database.
    pub fn of_role(&self, role: &str) -> &str {
        match ROLES.iter().find(|(own, _)| *own == role) {
            Some((_, key)) => self.get(key),
            None => self.get(&owner_key(role)),
        }
    }
}

/// What the password of a role that owns databases is called.
pub(crate) fn owner_key(owner: &str) -> String {
    if SERVICES.contains(&owner) { format!("role_{owner}_password") } else { format!("{owner}_password") }
}

fn keys(cluster: &Cluster) -> Vec<String> {
    let mut keys: Vec<String> = SERVICES.iter().map(|name| format!("{name}_password")).collect();
    keys.extend(cluster.owners().into_iter().map(owner_key));
    keys.extend(matches!(cluster.archive, Archive::Pgbackrest { encrypt: true, .. }).then(|| REPOSITORY.to_owned()));
    keys
}

/// Password files and configuration files have one line for a password.
fn unusable(key: &str, password: &str) -> Option<&'static str> {
    match key {
        // These travel in binary.
        ENSEMBLE | "rest_password" => None,
        _ if password.is_empty() || (key == REPOSITORY && password.trim().is_empty()) => Some("is empty"),
        _ => password.contains(['\n', '\r', '\0']).then_some("contains a line break or a NUL character"),
    }
}

fn generate() -> String {
    rand::rng().sample_iter(Alphanumeric).take(LENGTH).map(char::from).collect()
}

fn mode(path: &Path) -> io::Result<u32> {
    use std::os::unix::fs::PermissionsExt as _;
    Ok(std::fs::metadata(path)?.permissions().mode() & 0o7777)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory;

    fn cluster() -> Cluster {
        inventory::parse("t", "hosts = [{ name = \"a\", roles = [\"postgres\", \"zookeeper\", \"archive\"] }]").unwrap()
    }

    #[test]
    fn passwords_are_made_once_and_kept() {
        let directory = tempfile::tempdir().unwrap();
        let inventory = directory.path().join("lab.toml");
        let first = Secrets::load(&inventory, &cluster()).unwrap();
        assert_eq!(first.get("rest_username"), "pgha");
        assert_eq!(first.of_role("app").len(), LENGTH);
        assert_ne!(first.get("superuser_password"), first.get("rewind_password"));
        assert_ne!(owner_key("rest"), "rest_password", "a role may be called so");
        assert!(!first.path().exists(), "a plan writes nothing");
        first.save().unwrap();
        assert_eq!(mode(first.path()).unwrap(), 0o600);
        let second = Secrets::load(&inventory, &cluster()).unwrap();
        assert_eq!(first.values, second.values);
        assert!(!second.incomplete_on_disk);
    }

    #[test]
    fn a_run_tells_the_database_of_others() {
        let directory = tempfile::tempdir().unwrap();
        let (inventory, cluster) = (directory.path().join("lab.toml"), cluster());
        let load = || Secrets::load(&inventory, &cluster).unwrap();
        let first = load();
        first.save().unwrap();
        assert!(first.changed_roles(&cluster).is_empty());
        first.renewed(&Renewal::Members).save().unwrap();
        load().renewed(&Renewal::Owners(vec!["app".to_owned()])).save().unwrap();
        assert!(first.former().exists());
        let second = load();
        assert_eq!(second.changed_roles(&cluster), ["postgres", "replicator", "pgha_rewind", "app"]);
        for role in second.changed_roles(&cluster) {
            assert_ne!(first.of_role(&role), second.of_role(&role));
        }
        assert_ne!(first.get("rest_password"), second.get("rest_password"));
        assert_eq!(first.get(ENSEMBLE), second.get(ENSEMBLE));
        assert_eq!(first.installation(), second.installation());
        second.are_set().unwrap();
        second.are_known().unwrap();
        assert!(!first.former().exists());
        assert!(load().changed_roles(&cluster).is_empty());
        assert_eq!(load().of_role("app"), second.of_role("app"));
    }

    #[test]
    fn a_file_that_others_may_read_is_refused() {
        use std::os::unix::fs::PermissionsExt as _;
        let directory = tempfile::tempdir().unwrap();
        let inventory = directory.path().join("lab.toml");
        let secrets = Secrets::load(&inventory, &cluster()).unwrap();
        secrets.save().unwrap();
        std::fs::set_permissions(secrets.path(), std::fs::Permissions::from_mode(0o644)).unwrap();
        assert!(matches!(Secrets::load(&inventory, &cluster()), Err(SecretsError::Exposed { mode: 0o644, .. })));
    }

    #[test]
    fn garbage_is_not_quoted() {
        let directory = tempfile::tempdir().unwrap();
        let inventory = directory.path().join("lab.toml");
        replace::private(&inventory.with_extension("secrets.toml"), b"a = [\"hunter2\"]\n").unwrap();
        let error = Secrets::load(&inventory, &cluster()).unwrap_err().to_string();
        assert!(!error.contains("hunter2"), "{error}");
    }
}
