//! Loads an inventory file into a [`Cluster`], and writes an edited one back.

use std::path::{Path, PathBuf};

use pgha_ssh::Route;
use pgha_ssh::openssh::{self, Lookup};
use serde::Deserialize as _;
use toml::de::{DeTable, Deserializer};

use super::backups::{CaFile, Storage};
use super::error::{InventoryError, RECLAIM};
use super::model::{Archive, Cluster, Pairing};
use super::problem::{Problem, Problems};
use super::schema::Inventory;
use super::sql_objects::add_locales;
use super::standby_cluster::Source;
use super::validate::{sites, validate};
use super::{limits, pairing, pasted};
use crate::atomic_file;

/// Reads and validates an inventory file. SSH settings that it omits come from the operator's OpenSSH configuration.
pub fn load(path: &Path) -> Result<Cluster, InventoryError> {
    load_text(path, &read(path)?)
}

/// The text of an inventory file.
pub fn read(path: &Path) -> Result<String, InventoryError> {
    limits::read_text(path).map_err(|source| InventoryError::Unreadable { path: path.to_owned(), source })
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
    read_files(load_without_files(path, text)?)
}

/// Like [`load`], but does not read the file with PostgreSQL's environment, and insists on a valid other site.
pub fn load_without_secrets(path: &Path) -> Result<Cluster, InventoryError> {
    let mut cluster = load_without_files(path, &read(path)?)?;
    if let Some(Pairing { cluster: Err(why), .. }) = cluster.pairing {
        return Err(InventoryError::Invalid(why));
    }
    cluster.environment.file = None;
    read_files(cluster)
}

/// The other site of `cluster`, paired with it as it is in memory. The pairing need not be recorded yet.
pub fn load_other(cluster: &Cluster) -> Result<Option<Cluster>, InventoryError> {
    let Some(Pairing { own, other, cluster: site }) = cluster.pairing.clone() else { return Ok(None) };
    let mut site = *site.map_err(InventoryError::Invalid)?;
    let back = Box::new(Cluster { pairing: None, ..cluster.clone() });
    pair(&mut site, Pairing { own: other, other: own, cluster: Ok(back) });
    read_files(site).map(Some)
}

fn read_files(mut cluster: Cluster) -> Result<Cluster, InventoryError> {
    if let Some(key) = cluster.repository.as_mut().and_then(|repository| repository.key.as_mut()) {
        key.read().map_err(|why| InventoryError::RepositoryKey { path: key.path.clone(), why })?;
    }
    if let Some(hooks) = &mut cluster.hooks {
        hooks.read_scripts().map_err(InventoryError::Invalid)?;
    }
    cluster.environment.read().map_err(InventoryError::Invalid)?;
    for (key, ca) in ca_files(&mut cluster) {
        *ca = read_pem(key, ca.path.clone(), ("CERTIFICATE", "certificate"))?;
    }
    if let Some(crl) = &mut cluster.authentication.client_crl {
        *crl = read_pem("postgres.client_crl", crl.path.clone(), ("X509 CRL", "CRL"))?;
    }
    Ok(cluster)
}

/// Like [`load_text`], but does not read the keys and certificates that the inventory names.
pub fn load_without_files(path: &Path, text: &str) -> Result<Cluster, InventoryError> {
    let mut cluster = load_alone(path, text)?;
    if let Some(other) = other_inventory(path, &cluster)? {
        let site = other_site(path, &cluster, &other).map(Box::new).map_err(|conflicts| {
            let location = cluster.standby_cluster.as_ref().map(|it| (it.span.clone(), "this source".to_owned()));
            let problem = |(title, help): (String, &str)| Problem {
                title,
                location: location.clone(),
                other: None,
                help: help.to_owned(),
            };
            let problems: Vec<Problem> = conflicts.into_iter().map(problem).collect();
            InventoryError::semantic(&path.display().to_string(), text, &problems).to_string()
        });
        pair(&mut cluster, Pairing { own: path.to_owned(), other, cluster: site });
    }
    Ok(cluster)
}

fn pair(cluster: &mut Cluster, mut pairing: Pairing) {
    inherit(cluster, pairing.cluster.as_deref().ok());
    // The source prepares its database for what the standby cluster inherits.
    if let Ok(other) = &mut pairing.cluster {
        inherit(other, Some(cluster));
    }
    cluster.pairing = Some(pairing);
}

/// Gives a standby cluster that declares no databases those of its source.
fn inherit(cluster: &mut Cluster, source: Option<&Cluster>) {
    if cluster.standby_cluster.as_ref().is_some_and(|section| section.inherits_databases) {
        cluster.databases = source.map(|it| it.databases.clone()).unwrap_or_default();
        add_locales(&mut cluster.locales, &cluster.databases);
        cluster.logins.public_databases.extend(source.iter().flat_map(|it| it.logins.public_databases.clone()));
        if cluster.roles.is_empty() {
            cluster.roles = source.map(|it| it.roles.clone()).unwrap_or_default();
        }
    }
}

fn other_inventory(path: &Path, cluster: &Cluster) -> Result<Option<PathBuf>, InventoryError> {
    match cluster.standby_cluster.as_ref().map(|section| &section.source) {
        Some(Source::Inventory(source)) => Ok(Some(source.clone())),
        _ => pairing::read(path).map_err(|why| InventoryError::Invalid(format!("error: {why}"))),
    }
}

/// Loads the inventory at `other`. The errors are problems with their remedies.
fn other_site(path: &Path, cluster: &Cluster, other: &Path) -> Result<Cluster, Vec<(String, &'static str)>> {
    let unusable = |error: InventoryError| {
        let report = error.to_string();
        let why = report.lines().next().unwrap_or_default().trim_start_matches("error: ");
        let help = "correct the path or that file; if the site is permanently lost, see `pgha-install --unpair`";
        vec![(format!("cannot use the other site {}: {why}", other.display()), help)]
    };
    let site = read(other).and_then(|text| load_alone(other, &text)).map_err(unusable)?;
    let mut conflicts = sites::conflicts(cluster, &site);
    // If the file no longer exists, this may be its new name. The hosts know which cluster they are paired with.
    let partner = other_inventory(other, &site).map_err(unusable)?.and_then(|file| file.canonicalize().ok());
    if let Some(third) = partner.filter(|file| path.canonicalize().is_ok_and(|own| own != *file)) {
        let help = "a cluster has at most one other site: `pgha-install --unpair` ends a pairing";
        conflicts.push((format!("{} is already paired with {}", site.name, third.display()), help));
    }
    if conflicts.is_empty() { Ok(site) } else { Err(conflicts) }
}

/// One inventory with its paths resolved, without its other site.
fn load_alone(path: &Path, text: &str) -> Result<Cluster, InventoryError> {
    let mut cluster = parse_with(&path.display().to_string(), text, &openssh::settings)?;
    // Relative paths start at the inventory's directory, not at the working directory.
    let directory = path.parent().unwrap_or(Path::new(""));
    for file in cluster.known_hosts.iter_mut().chain(&mut cluster.environment.file) {
        *file = directory.join(&file);
    }
    if let Some(key) = cluster.repository.as_mut().and_then(|repository| repository.key.as_mut()) {
        key.path = directory.join(&key.path);
    }
    if let Some(hooks) = &mut cluster.hooks {
        hooks.resolve(directory);
    }
    let source_file = cluster.standby_cluster.as_mut().and_then(|section| match &mut section.source {
        Source::Inventory(file) => Some(file),
        Source::External(source) => source.password_file.as_mut(),
    });
    if let Some(file) = source_file {
        *file = directory.join(&file);
    }
    for (_, ca) in ca_files(&mut cluster) {
        ca.path = directory.join(&ca.path);
    }
    if let Some(crl) = &mut cluster.authentication.client_crl {
        crl.path = directory.join(&crl.path);
    }
    for packages in cluster.hosts.iter_mut().filter_map(|host| host.package_directory.as_mut()) {
        *packages = directory.join(&packages);
    }
    let sources = cluster.adopt.iter_mut().flat_map(|adoption| &mut adoption.hosts).map(|source| &mut source.host);
    for login in cluster.hosts.iter_mut().chain(sources).map(|host| &mut host.ssh) {
        if let Some(key) = &mut login.key {
            *key = directory.join(&key);
        }
        // The key for the hosts usually works on their jump hosts, too.
        if let (Some(key), Route::ProxyJump(jump_hosts)) = (&login.key, &mut login.route) {
            for jump_host in jump_hosts {
                jump_host.login.default_keys.insert(0, key.clone());
            }
        }
    }
    Ok(cluster)
}

/// Each with the key that names it.
fn ca_files(cluster: &mut Cluster) -> impl Iterator<Item = (&'static str, &mut CaFile)> {
    let own = match &mut cluster.archive {
        Archive::Pgbackrest { backups } => backups.repositories.iter_mut().find_map(|it| match &mut it.storage {
            Storage::S3(s3) => Some(&mut **s3),
            Storage::Disk { .. } => None,
        }),
        Archive::Directory { .. } => None,
    };
    let source = cluster.clone_source.as_mut().map(|source| &mut source.s3);
    let external = match cluster.standby_cluster.as_mut().map(|section| &mut section.source) {
        Some(Source::External(source)) => source.ca.as_mut().map(|ca| ("standby_cluster.sslrootcert", ca)),
        _ => None,
    };
    let repositories = [("archive.s3.ca_file", own), ("clone.s3.ca_file", source)];
    let logins = &mut cluster.authentication;
    let logins = [("postgres.client_ca", logins.client_ca.as_mut()), ("postgres.ldap_ca", logins.ldap_ca.as_mut())];
    let logins = logins.into_iter().filter_map(|(key, ca)| Some((key, ca?)));
    repositories.into_iter().filter_map(|(key, s3)| Some((key, s3?.ca.as_mut()?))).chain(external).chain(logins)
}

/// The file becomes world-readable on the hosts, so it must not contain a key.
fn read_pem(key: &str, path: PathBuf, (label, what): (&str, &str)) -> Result<CaFile, InventoryError> {
    let why = match std::fs::read_to_string(&path) {
        Err(error) => format!("cannot be read: {error}; {RECLAIM}"),
        Ok(pem) if pem.contains("PRIVATE KEY") => format!("contains a private key: keep only the {what}s"),
        Ok(pem) if !pem.contains(&format!("BEGIN {label}")) => format!("contains no {what} in PEM format"),
        Ok(pem) => return Ok(CaFile { path, pem }),
    };
    Err(InventoryError::Invalid(format!("error: {key} {} {why}", path.display())))
}

/// Parses and validates an inventory without consulting OpenSSH. `name` is the file name for error messages.
pub fn parse(name: &str, text: &str) -> Result<Cluster, InventoryError> {
    parse_with(name, text, &|_host| openssh::Settings::default())
}

fn parse_with(name: &str, text: &str, ssh_config: Lookup<'_>) -> Result<Cluster, InventoryError> {
    let document = DeTable::parse(text).map_err(|error| InventoryError::syntax(name, text, &error))?;
    let mut excess = Problems::default();
    limits::check(document.get_ref(), &mut excess);
    if !excess.0.is_empty() {
        return Err(InventoryError::semantic(name, text, &excess.0));
    }
    let inventory = Inventory::deserialize(Deserializer::from(document))
        .map_err(|error| InventoryError::schema(name, text, &error))?;
    let mut cluster =
        validate(&inventory, text, ssh_config).map_err(|problems| InventoryError::semantic(name, text, &problems))?;
    cluster.remarks.extend(pasted::invisible_in_string(text).map(|warning| format!("{name}: {warning}")));
    Ok(cluster)
}
