//! The sections of an inventory, as the user writes them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use pgha_core::config::{Clear, Tags, VerifyClient, WatchdogMode};
use pgha_core::lease::timing::Profile;
use serde::Deserialize;
use toml::Spanned;

use super::duration::TimeLimit;

/// The whole file.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Inventory {
    /// Section `[cluster]`.
    #[serde(default)]
    pub cluster: ClusterSection,
    /// Section `[ssh]`.
    #[serde(default)]
    pub ssh: SshSection,
    /// Section `[archive]`.
    pub archive: Option<Spanned<ArchiveSection>>,
    /// Section `[haproxy]`.
    #[serde(default)]
    pub haproxy: HaproxySection,
    /// Section `[rest]`.
    #[serde(default)]
    pub rest: RestSection,
    /// Section `[postgres]`.
    #[serde(default)]
    pub postgres: PostgresSection,
    /// Section `[zookeeper]`.
    #[serde(default)]
    pub zookeeper: ZookeeperSection,
    /// Entries `[[databases]]`; one `app` owned by role `app` when the file names none.
    pub databases: Option<Vec<DatabaseSection>>,
    /// Entries `[[hosts]]`.
    #[serde(default)]
    pub hosts: Vec<HostSection>,
}

/// Section `[cluster]`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterSection {
    /// Name of the cluster; part of every znode path and the name of the archive's stanza.
    pub name: Option<Spanned<String>>,
    /// How fast leadership moves.
    #[serde(default)]
    pub timing: Profile,
    /// Whether commits wait for a standby.
    pub synchronous: Option<Synchronous>,
    /// Whether a primary without ZooKeeper goes on while all members promise not to lead.
    pub failsafe: Option<bool>,
    /// Major version of Postgres.
    pub postgres: Option<Spanned<u16>>,
    /// TCP port of Postgres.
    pub port: Option<Spanned<u16>>,
    /// Whether a primary needs the kernel watchdog.
    #[serde(default)]
    pub watchdog: WatchdogMode,
    /// The kernel watchdog, on each host with a member.
    pub watchdog_device: Option<Spanned<String>>,
    /// Whether a packet filter lets in only whom the roles need.
    pub firewall: Option<Spanned<bool>>,
    /// Users of the hosts, or groups with a `%` before them, that may look after the cluster with `sudo`, and do nothing else with it.
    #[serde(default)]
    pub operators: Vec<Spanned<String>>,
}

/// Whether commits wait for a standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Synchronous {
    /// They never wait.
    Off,
    /// They wait while a standby is there.
    #[default]
    On,
    /// They wait even when no standby is there.
    Strict,
    /// They wait for any one of all standbys.
    Quorum,
}

/// Section `[ssh]`, and the table `ssh` of one host.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SshSection {
    /// Login name.
    pub user: Option<Spanned<String>>,
    /// TCP port.
    pub port: Option<Spanned<u16>>,
    /// Private key file.
    pub key: Option<PathBuf>,
    /// File of known host keys.
    pub known_hosts: Option<PathBuf>,
    /// Whether commands go through `sudo`.
    pub sudo: Option<bool>,
    /// Hosts on the way, as `ssh -J` takes them: `[USER@]HOST[:PORT]`, with commas between them.
    pub jump: Option<Spanned<String>>,
}

/// Section `[archive]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
pub enum ArchiveSection {
    /// A pgBackRest repository on the host with role `archive`.
    Pgbackrest {
        /// Full backups kept.
        #[serde(default = "two")]
        keep_full: u32,
        /// Whether WAL and backups are encrypted.
        #[serde(default)]
        encrypt: bool,
    },
    /// A directory that every database host mounts.
    Directory {
        /// The directory.
        path: PathBuf,
    },
}

fn two() -> u32 {
    2
}

/// Section `[haproxy]`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HaproxySection {
    /// Port that always reaches the primary.
    pub port: Option<Spanned<u16>>,
    /// Port that reaches the standbys.
    pub read_port: Option<Spanned<u16>>,
    /// Port of the statistics page.
    pub stats_port: Option<Spanned<u16>>,
    /// Networks that may see the statistics page (it asks for a password besides).
    pub stats_networks: Option<Spanned<Vec<String>>>,
    /// Whether the statistics page is served over HTTPS.
    pub stats_tls: Option<bool>,
    /// How long a session may be without traffic.
    pub idle_timeout: Option<TimeLimit>,
    /// How far a standby may be behind and still get new readers.
    pub max_read_lag: Option<TimeLimit>,
    /// How readers are distributed over the standbys.
    #[serde(default)]
    pub read_balance: ReadBalance,
}

/// HAProxy's `balance` algorithm on the read port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ReadBalance {
    /// The standby with the fewest sessions.
    #[default]
    Leastconn,
    /// One standby per client address, which encrypted cancel requests need.
    Source,
}

/// Section `[zookeeper]`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ZookeeperSection {
    /// Closes the plaintext port that an upgraded cluster has kept.
    pub tls: Option<ZookeeperTls>,
}

/// There is no way back to plaintext: the znodes keep their ACL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ZookeeperTls {
    /// Clients need a certificate.
    Require,
}

/// Section `[rest]`: who may ask the agents.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RestSection {
    /// What other hosts may ask for in clear.
    pub clear: Option<Clear>,
    /// Whether clients need a certificate.
    pub verify_client: VerifyClient,
    /// Networks from which something may be changed, besides the database hosts.
    pub allowlist: Option<Spanned<Vec<String>>>,
}

impl Default for RestSection {
    fn default() -> Self {
        Self { clear: None, verify_client: VerifyClient::Optional, allowlist: None }
    }
}

/// Section `[postgres]`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PostgresSection {
    /// Settings of `postgresql.conf`.
    #[serde(default)]
    pub parameters: BTreeMap<Spanned<String>, Spanned<toml::Value>>,
    /// Lines of `pg_hba.conf` between those for pgha's own roles and those for `clients`.
    #[serde(default)]
    pub hba: Vec<Spanned<String>>,
    /// Networks from which clients connect.
    pub clients: Option<Spanned<Vec<String>>>,
    /// Networks from which the role `postgres` may connect.
    pub superuser: Option<Spanned<Vec<String>>>,
    /// Whether they come by TLS.
    pub tls: Option<Spanned<Tls>>,
    /// Packages with extensions, on every host with a member.
    #[serde(default)]
    pub packages: Vec<Spanned<String>>,
    /// Directories for tablespaces, on every host with a member.
    #[serde(default)]
    pub tablespaces: Vec<Spanned<PathBuf>>,
    /// Directory for `pg_wal`, on a disk of its own.
    pub wal_dir: Option<Spanned<PathBuf>>,
    /// Locales that databases use, beside `en_US.UTF-8`.
    #[serde(default)]
    pub locales: Vec<Spanned<String>>,
    /// Whether members may have different versions of the C library.
    #[serde(default)]
    pub mixed_glibc: bool,
}

/// Whether Postgres is reached by TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Tls {
    /// Clients and members alike, and in no other way.
    #[default]
    Require,
    /// Members; clients as they like.
    Allow,
    /// As the settings of Postgres say: pgha has no part in it.
    Off,
}

/// An entry of `[[databases]]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DatabaseSection {
    /// Name of the database.
    pub name: Spanned<String>,
    /// Role that owns it; the database's own name when absent.
    pub owner: Option<Spanned<String>>,
}

/// An entry of `[[hosts]]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HostSection {
    /// Name of the host, and of the member that runs on it.
    pub name: Spanned<String>,
    /// Address for SSH, and for the cluster unless `cluster_address` says otherwise; the name when absent.
    pub address: Option<Spanned<String>>,
    /// Address under which the hosts reach each other.
    pub cluster_address: Option<Spanned<String>>,
    /// What runs on the host.
    pub roles: Spanned<Vec<Spanned<Role>>>,
    /// SSH settings of this host alone.
    #[serde(default)]
    pub ssh: SshSection,
    /// What its member may become.
    #[serde(default)]
    pub tags: Tags,
}

/// What may run on a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Postgres and its agent.
    Postgres,
    /// A server of the ZooKeeper ensemble.
    Zookeeper,
    /// The balancer.
    Haproxy,
    /// The repository of the WAL archive and of backups.
    Archive,
}

impl Role {
    /// As written in the inventory.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Postgres => "postgres",
            Self::Zookeeper => "zookeeper",
            Self::Haproxy => "haproxy",
            Self::Archive => "archive",
        }
    }
}
