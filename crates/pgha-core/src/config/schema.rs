//! The top-level keys and sections of `agent.toml`.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::bootstrap::Bootstrap;
use super::journal::Journal;
use super::pooler::Pooler;
use super::postgres::Postgres;
use super::quarantine::Quarantine;
use super::rest::Rest;
use super::restore::Restore;
use super::tags::Tags;
use super::timing::TimingSection;
use super::tls::Tls;
use super::watchdog::Watchdog;
use super::zookeeper::ZooKeeper;
use super::{archive::Archive, site::Site};
use crate::lease::timing::Timing;
use crate::types::name::{ClusterName, NodeName};

/// The contents of `agent.toml`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The cluster's name.
    pub cluster: ClusterName,
    /// This member's name.
    pub name: NodeName,
    /// First part of every znode path.
    #[serde(default = "default_namespace")]
    pub namespace: String,
    /// The path of the separate password file; see [`Secrets`](super::Secrets).
    #[serde(default = "default_secrets_file")]
    pub secrets_file: PathBuf,
    /// State that must survive a reboot: quarantined WAL, the data directory's history, and the journal.
    #[serde(default = "default_state_dir")]
    pub state_dir: PathBuf,
    /// State that must not survive a reboot: the lease, and the WAL receiver's password file.
    #[serde(default = "default_run_dir")]
    pub run_dir: PathBuf,
    /// The ZooKeeper ensemble.
    pub zookeeper: ZooKeeper,
    /// TLS for the REST API. The certificate also identifies this agent to the others.
    #[serde(default)]
    pub tls: Option<Tls>,
    /// Lease and heartbeat timings.
    #[serde(default)]
    pub timing: TimingSection,
    /// The REST API.
    pub rest: Rest,
    /// The local PostgreSQL server.
    pub postgres: Postgres,
    /// The WAL archive.
    #[serde(default)]
    pub archive: Option<Archive>,
    /// Not a key: an upgrade has given this member another major version than the file names, so the archive is not its own.
    #[serde(skip)]
    pub archive_suspended: bool,
    /// Restored copies and the restore test.
    #[serde(default)]
    pub restore: Restore,
    /// The connection poolers to drain before a planned stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pooler: Option<Pooler>,
    /// The other site, or the source of a standby cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<Site>,
    /// The kernel watchdog.
    #[serde(default)]
    pub watchdog: Watchdog,
    /// Tags that restrict or prefer this member for a role.
    #[serde(default)]
    pub tags: Tags,
    /// The journal of observations and decisions.
    #[serde(default)]
    pub journal: Journal,
    /// The size limit for diverged WAL.
    #[serde(default)]
    pub quarantine: Quarantine,
    /// Initial cluster settings, used only when the cluster is bootstrapped.
    #[serde(default)]
    pub bootstrap: Bootstrap,
}

impl Config {
    /// The URL at which the other members and `patronictl` reach the agent.
    pub fn api_url(&self) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        format!("{scheme}://{}/patroni", self.rest.advertise)
    }

    /// The effective timings.
    pub fn timing(&self) -> Timing {
        self.timing.resolve()
    }
}

fn default_namespace() -> String {
    "/service".into()
}

fn default_secrets_file() -> PathBuf {
    "/etc/pgha/secrets.toml".into()
}

fn default_state_dir() -> PathBuf {
    "/var/lib/pgha".into()
}

fn default_run_dir() -> PathBuf {
    "/run/pgha".into()
}
