//! Loads an inventory file into a [`Cluster`], and writes an edited one back.

use std::path::{Path, PathBuf};

use super::backups::CaFile;
use super::error::{InventoryError, RECLAIM};
use super::model::{Archive, Cluster};
use super::schema::Inventory;
use super::validate::validate;
use crate::atomic_file;
use crate::ssh::Route;
use crate::ssh::openssh::{self, Lookup};

/// Reads and validates an inventory file. SSH settings that it omits come from the operator's OpenSSH configuration.
pub fn load(path: &Path) -> Result<Cluster, InventoryError> {
    load_text(path, &read(path)?)
}

/// The text of an inventory file.
pub fn read(path: &Path) -> Result<String, InventoryError> {
    std::fs::read_to_string(path).map_err(|source| InventoryError::Unreadable { path: path.to_owned(), source })
}

/// Replaces the text of an inventory file. Returns the path of a copy of the previous text.
pub fn write(path: &Path, before: &str, after: &str) -> std::io::Result<PathBuf> {
    let old = path.with_extension("toml.old");
    // Keep a symbolic link intact.
    let target = std::fs::canonicalize(path)?;
    let permissions = std::fs::metadata(&target)?.permissions();
    atomic_file::with_permissions(&old, before.as_bytes(), permissions.clone())?;
    atomic_file::with_permissions(&target, after.as_bytes(), permissions)?;
    Ok(old)
}

/// Like [`load`], but with `text` instead of the file's content.
pub fn load_text(path: &Path, text: &str) -> Result<Cluster, InventoryError> {
    let mut cluster = load_without_files(path, text)?;
    if let Some(key) = cluster.repository.as_mut().and_then(|repository| repository.key.as_mut()) {
        key.read().map_err(|why| InventoryError::RepositoryKey { path: key.path.clone(), why })?;
    }
    for (section, ca) in s3_cas(&mut cluster) {
        *ca = read_ca(section, ca.path.clone())?;
    }
    Ok(cluster)
}

/// Like [`load_text`], but does not read the files that the inventory names.
pub(crate) fn load_without_files(path: &Path, text: &str) -> Result<Cluster, InventoryError> {
    let mut cluster = parse_with(&path.display().to_string(), text, &openssh::settings)?;
    // Relative paths start at the inventory's directory, not at the working directory.
    let directory = path.parent().unwrap_or(Path::new(""));
    let keys = cluster.hosts.iter_mut().filter_map(|host| host.ssh.key.as_mut());
    for file in keys.chain(cluster.known_hosts.as_mut()) {
        *file = directory.join(&file);
    }
    if let Some(key) = cluster.repository.as_mut().and_then(|repository| repository.key.as_mut()) {
        key.path = directory.join(&key.path);
    }
    for (_, ca) in s3_cas(&mut cluster) {
        ca.path = directory.join(&ca.path);
    }
    // The key for the hosts usually works on their jump hosts, too.
    for login in cluster.hosts.iter_mut().map(|host| &mut host.ssh) {
        if let (Some(key), Route::ProxyJump(jump_hosts)) = (&login.key, &mut login.route) {
            for jump_host in jump_hosts {
                jump_host.login.default_keys.insert(0, key.clone());
            }
        }
    }
    Ok(cluster)
}

/// Each with the section that names it.
fn s3_cas(cluster: &mut Cluster) -> impl Iterator<Item = (&'static str, &mut CaFile)> {
    let own = if let Archive::Pgbackrest { backups, .. } = &mut cluster.archive { backups.s3.as_mut() } else { None };
    let source = cluster.clone_source.as_mut().map(|source| &mut source.s3);
    [("archive", own), ("clone", source)].into_iter().filter_map(|(section, s3)| Some((section, s3?.ca.as_mut()?)))
}

/// The file becomes world-readable on the hosts, so it must not contain a key.
fn read_ca(section: &str, path: PathBuf) -> Result<CaFile, InventoryError> {
    let why = match std::fs::read_to_string(&path) {
        Err(error) => format!("cannot be read: {error}; {RECLAIM}"),
        Ok(pem) if pem.contains("PRIVATE KEY") => "contains a private key: keep only the certificates".to_owned(),
        Ok(pem) if !pem.contains("BEGIN CERTIFICATE") => "contains no certificate in PEM format".to_owned(),
        Ok(pem) => return Ok(CaFile { path, pem }),
    };
    Err(InventoryError::Invalid(format!("error: {section}.s3.ca_file {} {why}", path.display())))
}

/// Parses and validates an inventory without consulting OpenSSH. `name` is the file name for error messages.
pub fn parse(name: &str, text: &str) -> Result<Cluster, InventoryError> {
    parse_with(name, text, &|_host| openssh::Settings::default())
}

fn parse_with(name: &str, text: &str, ssh_config: Lookup<'_>) -> Result<Cluster, InventoryError> {
    let inventory: Inventory = toml::from_str(text).map_err(|error| InventoryError::syntax(name, text, &error))?;
    validate(&inventory, ssh_config).map_err(|problems| InventoryError::semantic(name, text, &problems))
}
