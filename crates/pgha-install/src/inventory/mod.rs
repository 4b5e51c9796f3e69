//! `inventory.toml`: what the user writes. Parsed here, checked in [`validate`], errors drawn in [`report`].

mod duration;
pub mod edit;
mod login;
pub mod model;
pub(crate) mod network;
mod paths;
mod report;
mod sections;
mod validate;

use std::path::{Path, PathBuf};

use crate::credentials::atomic_file;
use crate::inventory::model::{Cluster, Way};
use crate::ssh::openssh::{self, Known};

pub use duration::TimeLimit;
pub(crate) use paths::unfit;
pub use report::InventoryError;
pub use sections::{
    ArchiveSection, ClusterSection, DatabaseSection, HaproxySection, HostSection, Inventory, PostgresSection,
    ReadBalance, RestSection, Role, SshSection, Synchronous, Tls, ZookeeperSection, ZookeeperTls,
};

/// Reads an inventory file and checks it as a whole. What it does not say about logging in, the user's own OpenSSH does.
pub fn load(path: &Path) -> Result<Cluster, InventoryError> {
    load_text(path, &read(path)?)
}

/// The text of an inventory file.
pub fn read(path: &Path) -> Result<String, InventoryError> {
    std::fs::read_to_string(path).map_err(|source| InventoryError::Unreadable { path: path.to_owned(), source })
}

/// Puts another text into an inventory file, and keeps that of before beside it, in the file that is returned.
pub fn put(path: &Path, before: &str, after: &str) -> std::io::Result<PathBuf> {
    let old = path.with_extension("toml.old");
    // It may be a link to where it is kept.
    let target = std::fs::canonicalize(path)?;
    let permissions = std::fs::metadata(&target)?.permissions();
    atomic_file::like(&old, before.as_bytes(), permissions.clone())?;
    atomic_file::like(&target, after.as_bytes(), permissions)?;
    Ok(old)
}

/// The same as [`load`] with another text in the file's place.
pub fn load_text(path: &Path, text: &str) -> Result<Cluster, InventoryError> {
    let mut cluster = parse_with(&path.display().to_string(), text, &openssh::settings)?;
    // Files that the inventory names are found from its own directory, wherever the installer is started.
    let directory = path.parent().unwrap_or(Path::new(""));
    let keys = cluster.hosts.iter_mut().filter_map(|host| host.ssh.key.as_mut());
    for file in keys.chain(cluster.known_hosts.as_mut()) {
        *file = directory.join(&file);
    }
    // Who has one key for the hosts has it for those on the way, most often.
    for login in cluster.hosts.iter_mut().map(|host| &mut host.ssh) {
        if let (Some(key), Way::Through(hops)) = (&login.key, &mut login.way) {
            for hop in hops {
                hop.login.usual_keys.insert(0, key.clone());
            }
        }
    }
    Ok(cluster)
}

/// Reads the text of an inventory; `name` is what errors call the file. Nobody else is asked for anything.
pub fn parse(name: &str, text: &str) -> Result<Cluster, InventoryError> {
    parse_with(name, text, &|_host| openssh::Settings::default())
}

fn parse_with(name: &str, text: &str, known: Known<'_>) -> Result<Cluster, InventoryError> {
    let inventory: Inventory = toml::from_str(text).map_err(|error| InventoryError::syntax(name, text, &error))?;
    validate::validate(&inventory, known).map_err(|problems| InventoryError::semantic(name, text, &problems))
}
