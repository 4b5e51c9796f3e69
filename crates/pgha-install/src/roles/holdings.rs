//! What a host has of the files that are kept beside the inventory.

use std::collections::BTreeMap;
use std::path::PathBuf;

use pgha_inventory::model::{Cluster, Host};

use super::apt::repository::{ARMORED_KEY, BINARY_KEY};
use super::descriptor::Credential;
use super::pgbackrest::clone::SOURCE_CA_FILE;
use super::pgbackrest::names::S3_CA_FILE;
use super::postgres::authentication::client_ca::{CLIENT_CA_FILE, CLIENT_CRL_FILE};
use super::postgres::authentication::ldap::LDAP_CA_FILE;
use super::postgres::names::{CONFIG, EXTERNAL_CA_FILE, VARIABLES};
use super::registry;
use crate::credentials::pki::{Authority, CertificateKind, own_cas};
use crate::credentials::secrets::{INSTALLATION, REPLICATION_USERNAME};
use crate::host::files::Files;
use crate::host::manifest::{self, Manifest};
use crate::resource::MARK;

/// The credentials on one host.
#[derive(Default)]
pub(crate) struct Holdings {
    /// The name of the cluster to which the host belongs.
    pub(crate) cluster: Option<String>,
    pub(crate) has_member: bool,
    /// By their keys in the secrets file.
    pub(crate) secrets: BTreeMap<&'static str, String>,
    pub(crate) secrets_generation: u32,
    /// Its files of trusted CAs.
    pub(crate) bundles: Vec<(Authority, String)>,
    /// Each certificate is followed by its key.
    pub(crate) certificates: Vec<(CertificateKind, String)>,
    /// The files that the inventory names, by their paths on the control node.
    pub(crate) named_files: BTreeMap<PathBuf, Vec<u8>>,
}

impl Holdings {
    /// The files to read on `host`.
    pub(crate) fn paths(cluster: &Cluster, host: &Host) -> Vec<&'static str> {
        let of_roles = credential_files(cluster, host).into_iter().map(|(_, path)| path);
        let named = named_files(cluster).into_iter().map(|(_, path)| path);
        of_roles.chain(named).chain([manifest::PATH, manifest::BEGUN, CONFIG]).collect()
    }

    pub(crate) fn of(cluster: &Cluster, host: &Host, files: &Files) -> Self {
        let text = |path: &str| String::from_utf8(files.get(path)?.clone()).ok();
        let config = text(CONFIG).and_then(|config| toml::from_str::<toml::Table>(&config).ok());
        let named = named_files(cluster).into_iter();
        let mut held = Self {
            // Format 1 has no manifest.
            cluster: config.as_ref().and_then(|config| config.get("cluster")?.as_str()).map(str::to_owned),
            has_member: config.is_some(),
            named_files: named.filter_map(|(own, path)| Some((own, files.get(path)?.clone()))).collect(),
            ..Self::default()
        };
        let user = config.as_ref().and_then(|config| config.get("postgres")?.get("replication_user")?.as_str());
        held.secrets.extend(user.map(|user| (REPLICATION_USERNAME, user.to_owned())));
        let mut manifests = [manifest::PATH, manifest::BEGUN].into_iter().filter_map(text);
        if let Some(manifest) = manifests.find_map(|json| serde_json::from_str::<Manifest>(&json).ok()) {
            held.secrets_generation = manifest.secrets_generation;
            held.cluster = Some(manifest.cluster);
            held.secrets.insert(INSTALLATION, manifest.installation);
        }
        for (credential, path) in credential_files(cluster, host) {
            if let Some(content) = text(path) {
                held.add(credential, content);
            }
        }
        held
    }

    fn add(&mut self, credential: Credential, content: String) {
        match credential {
            // A host that pgha has not set up yet may have the operator's own configuration.
            Credential::Settings(_) if !content.contains(MARK) => {}
            Credential::Passwords(read) | Credential::Settings(read) => self.secrets.extend(read(&content)),
            Credential::Ca(authority) => self.bundles.push((authority, own_cas(&content).to_owned())),
            Credential::Certificate(kind) => match self.certificates.last_mut().filter(|(last, _)| *last == kind) {
                Some((_, certificate)) => certificate.push_str(&content),
                None => self.certificates.push((kind, content)),
            },
        }
    }
}

/// The copies of credentials that the roles of `host` declare.
pub(crate) fn credential_files(cluster: &Cluster, host: &Host) -> Vec<(Credential, &'static str)> {
    registry::on(cluster, host).iter().flat_map(|role| role.security().credential_files()).copied().collect()
}

/// The files that the inventory names, each with a path that it may have on the hosts.
fn named_files(cluster: &Cluster) -> Vec<(PathBuf, &'static str)> {
    let mut files = Vec::new();
    if let Some(ca) = cluster.s3().and_then(|s3| s3.ca.as_ref()) {
        files.push((ca.path.clone(), S3_CA_FILE));
    }
    if let Some(ca) = cluster.clone_source.as_ref().and_then(|source| source.s3.ca.as_ref()) {
        files.push((ca.path.clone(), SOURCE_CA_FILE));
    }
    if let Some(ca) = cluster.external_source().and_then(|source| source.ca.as_ref()) {
        files.push((ca.path.clone(), EXTERNAL_CA_FILE));
    }
    files.extend(cluster.environment.file.clone().map(|file| (file, VARIABLES)));
    let logins = &cluster.authentication;
    for (file, path) in
        [(&logins.client_ca, CLIENT_CA_FILE), (&logins.client_crl, CLIENT_CRL_FILE), (&logins.ldap_ca, LDAP_CA_FILE)]
    {
        files.extend(file.as_ref().map(|file| (file.path.clone(), path)));
    }
    if let Some(key) = cluster.repository.as_ref().and_then(|repository| repository.key.as_ref()) {
        files.extend([ARMORED_KEY, BINARY_KEY].map(|path| (key.path.clone(), path)));
    }
    files
}
