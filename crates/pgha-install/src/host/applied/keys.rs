//! Reduces an inventory to its keys and the digests of their values, without comments, formatting or secrets.

use std::collections::BTreeMap;

use pgha_inventory::model::Cluster;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use crate::host::content::Content;

/// The sections for a cluster's origin, which an operator later deletes as a whole.
const ORIGINS: [&str; 3] = ["adopt", "clone", "standby_cluster"];

/// A key of the inventory, or one element of its list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Key {
    /// The host, role, database or origin that it belongs to, as in `hosts.db1`; otherwise the same as `path`.
    pub(super) entry: String,
    pub(super) path: String,
    /// The digest of the element.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) element: Option<String>,
}

impl Key {
    /// Such a key sorts before the others of its entry.
    pub(super) fn is_entry(&self) -> bool {
        self.path == self.entry && self.element.is_none()
    }
}

/// The digest of each key's value.
pub(crate) struct Keys<'a> {
    pub(super) values: BTreeMap<Key, String>,
    salt: &'a str,
}

impl<'a> Keys<'a> {
    /// The keys of `text`, which is valid TOML, and the contents of the files that `cluster` distributes.
    pub(crate) fn of(text: &str, cluster: &Cluster, salt: &'a str) -> Self {
        let mut keys = Self { values: BTreeMap::new(), salt };
        keys.add_table(None, "", &text.parse::<Table>().unwrap_or_default());
        let logins = &cluster.authentication;
        let pems = [&logins.client_ca, &logins.client_crl, &logins.ldap_ca].into_iter().flatten();
        let scripts = cluster.hooks.iter().flat_map(|hooks| hooks.scripts.values());
        let files =
            pems.map(|it| (&it.path, it.pem.as_bytes())).chain(scripts.map(|it| (&it.path, it.content.as_slice())));
        for (path, content) in files {
            keys.insert(None, &format!("the file {}", path.file_name().unwrap_or_default().display()), content);
        }
        if cluster.environment.file.is_some() {
            keys.insert(None, "the file of postgres.environment", cluster.environment.text().as_bytes());
        }
        keys
    }

    fn add_table(&mut self, entry: Option<&str>, path: &str, table: &Table) {
        let is_origin = ORIGINS.contains(&path);
        let entry = if is_origin { Some(path) } else { entry };
        // These take effect even if they are empty.
        if is_origin || matches!(path, "pooler" | "postgres.repository") || path.starts_with("postgres.slots.") {
            self.insert(entry, path, b"");
        }
        for (name, value) in table {
            let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
            // The first two concern the control node. A change of the version has its own command, and its own way back.
            let is_login = name == "ssh" && value.is_table();
            if is_login || matches!(path.as_str(), "cluster.package_directory" | "cluster.postgres") {
                continue;
            }
            match value {
                Value::Table(table) => self.add_table(entry, &path, table),
                Value::Array(list) => self.add_list(entry, &path, list),
                value => self.insert(entry, &path, plain(value).as_bytes()),
            }
        }
    }

    /// The order of tables does not count. That of other elements does, as in `hba`.
    fn add_list(&mut self, entry: Option<&str>, path: &str, list: &[Value]) {
        let mut elements = Vec::new();
        for value in list {
            if let Some((table, name)) = value.as_table().zip(value.get("name").or_else(|| value.get("address"))) {
                let path = format!("{path}.{}", plain(name));
                self.insert(entry, &path, b"");
                self.add_table(Some(entry.unwrap_or(&path)), &path, table);
            } else {
                let element = self.digest(path, plain(value).as_bytes());
                self.values.insert(Key { element: Some(element.clone()), ..key(entry, path) }, String::new());
                elements.push(element);
            }
        }
        if list.is_empty() || !elements.is_empty() {
            self.insert(entry, path, elements.concat().as_bytes());
        }
    }

    fn insert(&mut self, entry: Option<&str>, path: &str, value: &[u8]) {
        let digest = self.digest(path, value);
        self.values.insert(key(entry, path), digest);
    }

    fn digest(&self, path: &str, value: &[u8]) -> String {
        Content::new([self.salt.as_bytes(), path.as_bytes(), value].join(&0)).sum()[..16].to_owned()
    }
}

fn key(entry: Option<&str>, path: &str) -> Key {
    Key { entry: entry.unwrap_or(path).to_owned(), path: path.to_owned(), element: None }
}

/// The same for `300` and `"300"`.
fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
