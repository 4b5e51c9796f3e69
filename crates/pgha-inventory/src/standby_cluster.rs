//! Section `[standby_cluster]`: the source that a new cluster follows instead of electing a primary.

use std::ops::Range;
use std::path::PathBuf;

use pgha_core::config::SslMode;
use pgha_core::types::address::Address;
use pgha_core::types::name::SlotName;
use serde::Deserialize;

use super::backups::CaFile;
use super::spanned::Spanned;

/// Section `[standby_cluster]`, as the operator writes it.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StandbyClusterSection {
    /// The inventory of another pgha cluster.
    pub source: Option<Spanned<PathBuf>>,
    /// The servers of any other PostgreSQL, as `"HOST:PORT"`. Their primary is followed.
    pub hosts: Option<Spanned<Vec<Spanned<String>>>>,
    /// The replication role on `hosts`, which becomes this cluster's. Default: `"replicator"`.
    pub user: Option<Spanned<String>>,
    /// File with the password of `user`; required with `hosts`.
    pub password_file: Option<Spanned<PathBuf>>,
    /// The physical replication slot on `hosts`. Default: `"_pgha_site"`.
    pub slot: Option<Spanned<String>>,
    /// libpq's `sslmode` for `hosts`. Default: `"verify-full"`.
    pub sslmode: Option<Spanned<SslMode>>,
    /// File with the CA of `hosts`. Default: the members' trusted CAs.
    pub sslrootcert: Option<Spanned<PathBuf>>,
    /// Fetches a file from the source's WAL archive, with `%f` and `%p`.
    pub restore_command: Option<Spanned<String>>,
}

/// The validated section. It sets only the first mode of the cluster.
#[derive(Debug, Clone)]
pub struct StandbyCluster {
    /// What the cluster follows.
    pub source: Source,
    /// Fetches a file from the source's WAL archive.
    pub restore_command: Option<String>,
    /// The inventory has no `[[databases]]`, so those of the source's inventory apply.
    pub(crate) inherits_databases: bool,
    /// Where the inventory names the source.
    pub(crate) span: Range<usize>,
}

/// The source of a standby cluster.
#[derive(Debug, Clone)]
pub enum Source {
    /// The inventory of another pgha cluster.
    Inventory(PathBuf),
    /// Servers that pgha does not manage.
    External(ExternalSource),
}

/// How members log in to a source that pgha does not manage.
#[derive(Debug, Clone)]
pub struct ExternalSource {
    /// Its servers.
    pub hosts: Vec<Address>,
    /// Its replication role, which becomes this cluster's.
    pub user: String,
    /// The file with that role's password. An adoption has none: it creates the role.
    pub password_file: Option<PathBuf>,
    /// The physical replication slot there.
    pub slot: SlotName,
    /// libpq's `sslmode`.
    pub sslmode: SslMode,
    /// The CA of its servers.
    pub ca: Option<CaFile>,
}

impl ExternalSource {
    /// Whether the CAs of the operating system verify its servers.
    pub fn uses_system_cas(&self) -> bool {
        self.sslmode == SslMode::VerifyFull && self.ca.is_none()
    }
}
