//! The sections and keys of an inventory, exactly as the operator writes them.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU8;
use std::path::PathBuf;

use pgha_core::config::{Clear, Tags, VerifyClient, WatchdogMode};
use pgha_core::lease::timing::Profile;
use pgha_core::postgres::version::PgVersion;
use serde::Deserialize;

use super::backup_schema::{RestoreTestSection, S3Section};
use super::clone::CloneSection;
use super::hooks::HooksSection;
use super::pooler::PoolerSection;
use super::role::Role;
use super::schedule::{TimeOfDay, Weekday};
use super::spanned::Spanned;
use super::sql_schema::{DatabaseSection, RoleSection};
use super::standby_cluster::StandbyClusterSection;
use super::time_limit::TimeLimit;

/// The whole file.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "pgha inventory")]
pub struct Inventory {
    /// Section `[cluster]`: name, PostgreSQL version and failover behavior.
    #[serde(default)]
    pub cluster: ClusterSection,
    /// Section `[ssh]`: how the installer logs in to the hosts.
    #[serde(default)]
    pub ssh: SshSection,
    /// Section `[archive]`: where WAL and backups are stored.
    pub archive: Option<Spanned<ArchiveSection>>,
    /// Section `[clone]`: another cluster's repository, from which a new cluster gets its data.
    pub clone: Option<CloneSection>,
    /// Section `[standby_cluster]`: the source that a new cluster follows instead of electing a primary.
    pub standby_cluster: Option<Spanned<StandbyClusterSection>>,
    /// Section `[adopt]`: the running servers whose data the cluster takes over.
    pub adopt: Option<AdoptSection>,
    /// Section `[haproxy]`: the ports and limits of the load balancer.
    #[serde(default)]
    pub haproxy: HaproxySection,
    /// Section `[pooler]`: PgBouncer on the balancers. An empty table turns it on.
    pub pooler: Option<PoolerSection>,
    /// Section `[rest]`: access to the agents' REST API.
    #[serde(default)]
    pub rest: RestSection,
    /// Section `[postgres]`: client access, parameters, packages and directories.
    #[serde(default)]
    pub postgres: PostgresSection,
    /// Section `[hooks]`: commands that run when a member starts, stops or changes its role.
    pub hooks: Option<HooksSection>,
    /// Section `[zookeeper]`: access to ZooKeeper.
    #[serde(default)]
    pub zookeeper: ZookeeperSection,
    /// Entries `[[roles]]`: the roles inside PostgreSQL.
    #[serde(default)]
    pub roles: Vec<RoleSection>,
    /// Entries `[[databases]]`. Without any, there is one database `app`, owned by the role `app`.
    pub databases: Option<Vec<DatabaseSection>>,
    /// Entries `[[hosts]]`: the hosts and their roles.
    #[serde(default)]
    pub hosts: Vec<HostSection>,
}

/// Section `[cluster]`.
#[derive(Debug, Clone, Default, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClusterSection {
    /// Name of the cluster; part of every znode path and the name of the archive's stanza.
    pub name: Option<Spanned<String>>,
    /// The timing profile, which determines how fast a failover is.
    #[serde(default)]
    pub timing: Profile,
    /// For how many seconds an unresponsive primary is waited for before a failover: 0 to 60.
    pub failover_delay: Option<Spanned<u16>>,
    /// Whether commits wait for a standby. The default is strict with three or more members.
    pub synchronous: Option<Synchronous>,
    /// For how many standbys a commit waits, if that many are available. Defaults to 1.
    pub synchronous_node_count: Option<NonZeroU8>,
    /// Failsafe mode: whether a primary keeps running without ZooKeeper while all members promise not to take over.
    pub failsafe: Option<bool>,
    /// Major version of PostgreSQL.
    // The parser takes any number, so that validation can explain which versions are supported.
    #[schemars(extend("enum" = PgVersion::ALL))]
    pub postgres: Option<Spanned<u16>>,
    /// TCP port of PostgreSQL.
    pub port: Option<Spanned<u16>>,
    /// Whether a primary needs the kernel watchdog.
    #[serde(default)]
    pub watchdog: WatchdogMode,
    /// The watchdog device of the database hosts.
    pub watchdog_device: Option<Spanned<String>>,
    /// Whether a firewall admits only the connections that the roles need.
    pub firewall: Option<Spanned<bool>>,
    /// Whether the services also listen on IPv6. By default they do if the hosts' cluster addresses are IPv6 addresses.
    pub ipv6: Option<Spanned<bool>>,
    /// OS users, or groups prefixed with `%`, that may manage the cluster with `sudo`. The rule grants nothing else.
    #[serde(default)]
    pub operators: Vec<Spanned<String>>,
    /// A directory on the control node, written by `pgha-install packages --collect`. The hosts install from it instead of
    /// their own package sources.
    pub package_directory: Option<PathBuf>,
}

/// Whether commits wait for a standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Synchronous {
    /// Commits never wait.
    Off,
    /// Commits wait while a standby is available.
    #[default]
    On,
    /// Commits wait even if no standby is available.
    Strict,
    /// Commits wait for any one of the standbys.
    Quorum,
}

/// Section `[ssh]`, and the table `ssh` of one host.
#[derive(Debug, Clone, Default, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SshSection {
    /// Login name.
    pub user: Option<Spanned<String>>,
    /// TCP port.
    pub port: Option<Spanned<u16>>,
    /// Private key file.
    pub key: Option<PathBuf>,
    /// The `known_hosts` file.
    pub known_hosts: Option<PathBuf>,
    /// Whether commands go through `sudo`.
    pub sudo: Option<bool>,
    /// Jump hosts in the syntax of `ssh -J`: a comma-separated list of `[USER@]HOST[:PORT]`.
    pub jump: Option<Spanned<String>>,
}

/// Section `[archive]`.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
pub enum ArchiveSection {
    /// pgBackRest repositories, on the hosts with the role `archive` or in an object store.
    Pgbackrest {
        /// Number of full backups to retain, instead of `keep_days`.
        keep_full: Option<u32>,
        /// Whether WAL and backups are encrypted.
        encrypt: Option<bool>,
        /// Number of days to keep restorable.
        keep_days: Option<u32>,
        /// Number of differential backups to retain.
        keep_diff: Option<u32>,
        /// The times at which backups start every day.
        schedule: Option<BTreeSet<TimeOfDay>>,
        /// The days of full backups.
        full_on: Option<BTreeSet<Weekday>>,
        /// Number of processes that archive WAL.
        processes: Option<u8>,
        /// Whether each archive host has a repository on its own disk.
        local: Option<bool>,
        /// Whether another host gets a repository if the inventory names only one, on a host.
        second_repository: Option<bool>,
        /// Section `[archive.s3]`.
        s3: Option<Box<S3Section>>,
        /// Section `[archive.restore_test]`.
        #[serde(default)]
        restore_test: RestoreTestSection,
    },
    /// A directory that every database host mounts.
    Directory {
        /// The directory.
        path: PathBuf,
    },
}

/// Section `[adopt]`.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AdoptSection {
    /// The system identifier of the source, as text.
    pub system_identifier: Spanned<String>,
    /// What starts and stops the source's servers.
    pub manager: Manager,
    /// Whether the source accepts TLS. Defaults to `true`.
    pub tls: Option<bool>,
    /// Whether new hosts verify the source's certificate. Defaults to `true`.
    pub verify_certificate: Option<bool>,
    /// Set by `adopt --finish`. The section then has no effect.
    #[serde(default)]
    pub finished: bool,
    /// Entries `[[adopt.hosts]]`: all servers of the source.
    #[serde(default)]
    pub hosts: Vec<SourceHostSection>,
}

/// What starts and stops the servers of a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Manager {
    /// Patroni.
    Patroni,
    /// Debian's `pg_ctlcluster`.
    Debian,
    /// Another unit that runs only PostgreSQL, such as Red Hat's.
    Systemd,
}

/// An entry of `[[adopt.hosts]]`.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SourceHostSection {
    /// Address for SSH, and the default of `cluster_address`.
    pub address: Spanned<String>,
    /// The IP address under which the cluster's hosts reach it.
    pub cluster_address: Option<Spanned<String>>,
    /// TCP port of PostgreSQL. Defaults to 5432.
    pub port: Option<Spanned<u16>>,
    /// The data directory.
    pub data_dir: Spanned<String>,
    /// The path of `postgresql.conf`.
    pub config_file: Spanned<String>,
    /// The systemd unit of the manager.
    pub unit: Spanned<String>,
    /// The path of Patroni's configuration file.
    pub patroni_config: Option<Spanned<String>>,
    /// SSH settings of this host alone. In place, those of the member apply.
    #[serde(default)]
    pub ssh: SshSection,
}

/// Section `[haproxy]`.
#[derive(Debug, Clone, Default, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HaproxySection {
    /// Port that always reaches the primary.
    pub port: Option<Spanned<u16>>,
    /// Port that reaches the standbys.
    pub read_port: Option<Spanned<u16>>,
    /// Port of the statistics page.
    pub stats_port: Option<Spanned<u16>>,
    /// Networks that may open the statistics page, which also requires a password.
    pub stats_networks: Option<Spanned<Vec<String>>>,
    /// Whether the statistics page is served over HTTPS.
    pub stats_tls: Option<bool>,
    /// Timeout for idle sessions.
    pub idle_timeout: Option<TimeLimit>,
    /// The replication lag above which a standby gets no new sessions.
    pub max_read_lag: Option<TimeLimit>,
    /// How readers are distributed over the standbys.
    #[serde(default)]
    pub read_balance: ReadBalance,
    /// Whether each application runs on a host with the role `haproxy`, and connects to that balancer at 127.0.0.1.
    pub local: Option<Spanned<bool>>,
    /// An unused IP address in the balancers' subnet, which keepalived keeps on a healthy balancer.
    pub virtual_ip: Option<Spanned<String>>,
    /// The network interface for `virtual_ip`. Defaults to the one whose subnet contains the address.
    pub virtual_ip_interface: Option<Spanned<String>>,
    /// The VRRP router ID, from 1 to 255. Defaults to the last byte of `virtual_ip`.
    pub virtual_ip_router_id: Option<Spanned<u32>>,
}

/// HAProxy's `balance` algorithm on the read port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, serde::Serialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ReadBalance {
    /// The standby with the fewest sessions.
    #[default]
    Leastconn,
    /// One standby per client address, which encrypted cancel requests need.
    Source,
}

/// Section `[zookeeper]`.
#[derive(Debug, Clone, Default, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ZookeeperSection {
    /// Has no effect: ZooKeeper always requires TLS.
    pub tls: Option<ZookeeperTls>,
}

/// The only value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ZookeeperTls {
    /// Clients need a certificate.
    Require,
}

/// Section `[rest]`: access to the agents' REST API.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RestSection {
    /// Which requests other hosts may send without TLS.
    pub clear: Option<Clear>,
    /// Whether clients need a certificate.
    pub verify_client: VerifyClient,
    /// Networks that may send modifying requests, in addition to the database hosts.
    pub allowlist: Option<Spanned<Vec<String>>>,
}

impl Default for RestSection {
    fn default() -> Self {
        Self { clear: None, verify_client: VerifyClient::Optional, allowlist: None }
    }
}

/// Section `[postgres]`.
#[derive(Debug, Clone, Default, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PostgresSection {
    /// Settings of `postgresql.conf`.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub parameters: BTreeMap<Spanned<String>, Spanned<toml::Value>>,
    /// A private file with PostgreSQL's environment variables, as `NAME='value'`, relative to the inventory.
    pub environment: Option<PathBuf>,
    /// Lines of `pg_hba.conf` between those for pgha's own roles and those for `clients`.
    #[serde(default)]
    pub hba: Vec<Spanned<String>>,
    /// Whether `hba` alone decides who may log in, without `clients` and `superuser`.
    pub hba_only: Option<Spanned<bool>>,
    /// With `hba_only`, the network whose rules apply to the clients of the balancers.
    pub proxied_clients: Option<Spanned<String>>,
    /// Lines of `pg_ident.conf`.
    #[serde(default)]
    pub ident: Vec<Spanned<String>>,
    /// File with the CAs that sign the certificates of clients, relative to the inventory.
    pub client_ca: Option<Spanned<PathBuf>>,
    /// File with a certificate revocation list of each CA in `client_ca`, relative to the inventory.
    pub client_crl: Option<Spanned<PathBuf>>,
    /// File with the CAs that sign the certificates of LDAP servers, relative to the inventory.
    pub ldap_ca: Option<Spanned<PathBuf>>,
    /// Networks from which clients connect.
    pub clients: Option<Spanned<Vec<String>>>,
    /// Networks from which the role `postgres` may connect.
    pub superuser: Option<Spanned<Vec<String>>>,
    /// Whether PostgreSQL clients must use TLS.
    pub tls: Option<Spanned<Tls>>,
    /// Directory of PostgreSQL's programs, with `{version}` for the major version. Defaults to that of the distribution's packages.
    pub bin_dir: Option<Spanned<String>>,
    /// Extension packages for the database hosts.
    #[serde(default)]
    pub packages: Vec<Spanned<String>>,
    /// Tablespace directories on the database hosts.
    #[serde(default)]
    pub tablespaces: Vec<Spanned<PathBuf>>,
    /// Directory for `pg_wal`, on a disk of its own.
    pub wal_dir: Option<Spanned<PathBuf>>,
    /// Locales that databases use, in addition to `en_US.UTF-8`.
    #[serde(default)]
    pub locales: Vec<Spanned<String>>,
    /// Whether members may have different versions of the C library.
    #[serde(default)]
    pub mixed_glibc: bool,
    /// An apt repository with PostgreSQL packages, for versions that the hosts' distribution lacks.
    pub repository: Option<Spanned<RepositorySection>>,
    /// The name of pgha's replication role. Defaults to `replicator`.
    pub replication_user: Option<Spanned<String>>,
    /// Whether pgha leaves the password of the role `postgres` alone.
    pub keep_superuser_password: Option<bool>,
    /// Whether roles with an MD5 password can log in.
    #[serde(default)]
    pub md5_passwords: bool,
    /// Databases to which every role may log in.
    #[serde(default)]
    pub public_databases: Vec<String>,
    /// Permanent replication slots, by name.
    #[serde(default)]
    pub slots: BTreeMap<Spanned<String>, SlotSection>,
}

/// An entry of `[postgres.slots]`, as in the cluster setting `slots`.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SlotSection {
    /// Defaults to `logical` if there is a `database`, and else to `physical`.
    #[serde(rename = "type")]
    pub kind: Option<SlotType>,
    /// The database of a logical slot.
    pub database: Option<String>,
    /// The output plugin of a logical slot.
    pub plugin: Option<String>,
}

/// The type of a replication slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SlotType {
    /// For a WAL receiver.
    Physical,
    /// For a consumer of changes.
    Logical,
}

/// Section `[postgres.repository]`: apt.postgresql.org, or a mirror of it.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RepositorySection {
    /// URL of the repository. Defaults to `https://apt.postgresql.org/pub/repos/apt`.
    pub url: Option<Spanned<String>>,
    /// File with the repository's public signing key, relative to the inventory. Optional for the default URL.
    pub key: Option<Spanned<PathBuf>>,
}

/// Whether connections to PostgreSQL use TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Tls {
    /// Clients and members must use TLS.
    #[default]
    Require,
    /// Members use TLS; clients may.
    Allow,
    /// pgha does not manage TLS; PostgreSQL's settings decide.
    Off,
}

/// An entry of `[[hosts]]`.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HostSection {
    /// Name of the host, and of the member that runs on it.
    pub name: Spanned<String>,
    /// Address for SSH, and the default of `cluster_address`. Defaults to the name.
    pub address: Option<Spanned<String>>,
    /// Address under which the hosts reach each other.
    pub cluster_address: Option<Spanned<String>>,
    /// What runs on the host.
    pub roles: Spanned<Vec<Spanned<Role>>>,
    /// The zone of the host, such as its availability zone. Set it on all hosts or on none.
    pub zone: Option<Spanned<String>>,
    /// SSH settings of this host alone.
    #[serde(default)]
    pub ssh: SshSection,
    /// The member's tags, such as `nofailover`.
    #[serde(default)]
    pub tags: Tags,
    /// Makes the member a delayed standby, which replays each commit this much later, such as `"1h"`.
    pub delay: Option<Spanned<String>>,
    /// Settings of `postgresql.conf` on this member alone.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub parameters: BTreeMap<Spanned<String>, Spanned<toml::Value>>,
}

impl HostSection {
    pub(crate) fn has(&self, role: Role) -> bool {
        self.roles.get_ref().iter().any(|own| *own.get_ref() == role)
    }
}
