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
    /// Name of the cluster and of its pgBackRest stanza; not `global`. Default: `"main"`.
    pub name: Option<Spanned<String>>,
    /// How fast a failover is: `"fast"`, `"balanced"` or `"wide"`.
    #[serde(default)]
    pub timing: Profile,
    /// Seconds to wait for an unresponsive primary, up to 60. Default: `0`.
    pub failover_delay: Option<Spanned<u16>>,
    /// Replication mode: `"on"`, `"strict"`, `"quorum"` or `"off"`. Default: `"strict"` with three or more members,
    /// else `"on"`.
    pub synchronous: Option<Synchronous>,
    /// Standbys that a commit waits for, if that many are available. Default: `1`.
    pub synchronous_node_count: Option<NonZeroU8>,
    /// The primary keeps running without ZooKeeper while it reaches all members. Default: `true`.
    pub failsafe: Option<bool>,
    /// PostgreSQL's major version. Default: `15`.
    // The parser takes any number, so that validation can explain which versions are supported.
    #[schemars(extend("enum" = PgVersion::ALL))]
    pub postgres: Option<Spanned<u16>>,
    /// PostgreSQL's port. Default: `5432`.
    pub port: Option<Spanned<u16>>,
    /// `"automatic"` uses the kernel watchdog if it works, `"required"` promotes no member without it, and `"off"`
    /// disables it.
    #[serde(default)]
    pub watchdog: WatchdogMode,
    /// The installer loads `softdog` if this is missing. Default: `"/dev/watchdog"`.
    pub watchdog_device: Option<Spanned<String>>,
    /// Installs nftables rules for pgha's ports. Default: `false`.
    pub firewall: Option<Spanned<bool>>,
    /// The services also listen on IPv6. Default: `true` with IPv6 cluster addresses.
    pub ipv6: Option<Spanned<bool>>,
    /// OS users, or `%groups`, that get limited `sudo` rights.
    #[serde(default)]
    pub operators: Vec<Spanned<String>>,
    /// The hosts install from this output of `pgha-install packages --collect`.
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
    /// Login name. Default: `$USER`.
    pub user: Option<Spanned<String>>,
    /// SSH port. Default: `22`.
    pub port: Option<Spanned<u16>>,
    /// Private key file. Default: ssh-agent, then the usual files in `~/.ssh`.
    pub key: Option<PathBuf>,
    /// Host key file, for all hosts. Default: `"~/.ssh/known_hosts"`.
    pub known_hosts: Option<PathBuf>,
    /// Runs commands through `sudo`. Default: `true` except for root.
    pub sudo: Option<bool>,
    /// Up to 8 jump hosts as for `ssh -J`, or `"none"`.
    pub jump: Option<Spanned<String>>,
}

/// Section `[archive]`.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
pub enum ArchiveSection {
    /// pgBackRest repositories, on the hosts with the role `archive` or in an object store.
    Pgbackrest {
        /// Full backups to retain, instead of `keep_days`.
        keep_full: Option<u32>,
        /// Encrypts with `repository_passphrase` from the secrets file. An existing repository cannot be converted.
        /// Default: `false`.
        encrypt: Option<bool>,
        /// Days to keep restorable. Default: `7`.
        keep_days: Option<u32>,
        /// Differential backups to retain, counting full ones too. Default: all.
        keep_diff: Option<u32>,
        /// Daily start times in the archive host's time zone, such as `["01:00", "13:00"]`. Default: between 02:30 and
        /// 03:00.
        schedule: Option<BTreeSet<TimeOfDay>>,
        /// Days of full backups. Default: `["Sun"]`.
        full_on: Option<BTreeSet<Weekday>>,
        /// Processes that archive WAL, up to 32. Default: `4`.
        processes: Option<u8>,
        /// Each `archive` host has a repository on its disk. `false` needs `[archive.s3]`. Default: `true`.
        local: Option<bool>,
        /// Another host gets a repository if there is only one, on a host. Default: `true`.
        second_repository: Option<bool>,
        /// Section `[archive.s3]`.
        s3: Option<Box<S3Section>>,
        /// Section `[archive.restore_test]`.
        #[serde(default)]
        restore_test: RestoreTestSection,
    },
    /// A directory that every database host mounts.
    Directory {
        /// The directory, for WAL only. Mount it before the first run.
        path: PathBuf,
    },
}

/// Section `[adopt]`.
#[derive(Debug, Clone, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AdoptSection {
    /// The source's system identifier, in quotes.
    pub system_identifier: Spanned<String>,
    /// `"patroni"`, `"debian"` for `pg_ctlcluster`, or `"systemd"` for another unit.
    pub manager: Manager,
    /// Members use TLS to the source. Default: `true`.
    pub tls: Option<bool>,
    /// New hosts verify the source's certificate. Default: `true`.
    pub verify_certificate: Option<bool>,
    /// Set by `adopt --finish`. You can then remove the section.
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
    /// Address for SSH.
    pub address: Spanned<String>,
    /// Address for the cluster's hosts. Default: `address`.
    pub cluster_address: Option<Spanned<String>>,
    /// PostgreSQL's port. Default: `5432`.
    pub port: Option<Spanned<u16>>,
    /// The data directory.
    pub data_dir: Spanned<String>,
    /// The path of `postgresql.conf`.
    pub config_file: Spanned<String>,
    /// The manager's systemd unit.
    pub unit: Spanned<String>,
    /// Patroni's configuration file; required with Patroni.
    pub patroni_config: Option<Spanned<String>>,
    /// Overrides `[ssh]`. In place, the member's settings apply.
    #[serde(default)]
    pub ssh: SshSection,
}

/// Section `[haproxy]`.
#[derive(Debug, Clone, Default, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HaproxySection {
    /// Leads to the primary. On a host with PostgreSQL, use 5000. Default: `5432`.
    pub port: Option<Spanned<u16>>,
    /// Leads to the standbys, or else the primary. Default: `5433`.
    pub read_port: Option<Spanned<u16>>,
    /// Port of the statistics page. Default: `7000`.
    pub stats_port: Option<Spanned<u16>>,
    /// Networks that may open the statistics page, besides loopback. Default: RFC 1918 and `fc00::/7`.
    pub stats_networks: Option<Spanned<Vec<String>>>,
    /// The statistics page uses HTTPS. Default: `true`.
    pub stats_tls: Option<bool>,
    /// Closes sessions without traffic, even during a long statement or `LISTEN`. Default: `"off"`.
    pub idle_timeout: Option<TimeLimit>,
    /// A standby that lags more gets no new sessions. Can be `"off"`. Default: `"20s"`.
    pub max_read_lag: Option<TimeLimit>,
    /// `"leastconn"`, or `"source"` for one standby per client address.
    #[serde(default)]
    pub read_balance: ReadBalance,
    /// Each application uses the balancer on its own host. Excludes `virtual_ip`. Default: `false`.
    pub local: Option<Spanned<bool>>,
    /// An unused address that follows a healthy balancer.
    pub virtual_ip: Option<Spanned<String>>,
    /// The interface for `virtual_ip`, on all balancers. Default: the one in its subnet.
    pub virtual_ip_interface: Option<Spanned<String>>,
    /// VRRP router ID, from 1 to 255; unique in the network. Default: the address's last byte.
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
    /// Has no effect: the only value is `"require"`.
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
    /// What other hosts may request over plain HTTP: `"nothing"`, health `"checks"` or `"everything"`. Default:
    /// `"nothing"`.
    pub clear: Option<Clear>,
    /// `"optional"`: clients need a password or a certificate. `"required"`: a certificate. `"none"`: **any client may
    /// read the status**.
    pub verify_client: VerifyClient,
    /// Networks that may make changes, besides the members. Default: all.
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
    /// `postgresql.conf` parameters for all members. They override the cluster settings.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub parameters: BTreeMap<Spanned<String>, Spanned<toml::Value>>,
    /// Private file with PostgreSQL's environment variables, as `NAME='value'`.
    pub environment: Option<PathBuf>,
    /// `pg_hba.conf` lines, placed before those for `clients`.
    #[serde(default)]
    pub hba: Vec<Spanned<String>>,
    /// `hba` alone decides who may log in. Excludes `clients` and `superuser`. Default: `false`.
    pub hba_only: Option<Spanned<bool>>,
    /// With `hba_only`, the network whose lines apply to HAProxy's clients. Default: each balancer's address.
    pub proxied_clients: Option<Spanned<String>>,
    /// Lines that replace `pg_ident.conf`.
    #[serde(default)]
    pub ident: Vec<Spanned<String>>,
    /// PEM file with the CAs of client certificates.
    pub client_ca: Option<Spanned<PathBuf>>,
    /// PEM file with a revocation list of each CA in `client_ca`.
    pub client_crl: Option<Spanned<PathBuf>>,
    /// PEM file with the CAs of LDAP servers.
    pub ldap_ca: Option<Spanned<PathBuf>>,
    /// Networks from which clients may connect. `"samenet"` is the hosts' subnets. Default: `["samenet"]`.
    pub clients: Option<Spanned<Vec<String>>>,
    /// Networks from which the role `postgres` may connect.
    pub superuser: Option<Spanned<Vec<String>>>,
    /// `"require"` or `"allow"` TLS for clients. With `"off"`, or `ssl` or a TLS file in `parameters`, pgha does not
    /// configure TLS. Default: `"require"`.
    pub tls: Option<Spanned<Tls>>,
    /// PostgreSQL's programs, such as `"/opt/postgresql/{version}/bin"`. Default: the distribution's.
    pub bin_dir: Option<Spanned<String>>,
    /// Additional apt packages for members.
    #[serde(default)]
    pub packages: Vec<Spanned<String>>,
    /// Tablespace directories to create on all members.
    #[serde(default)]
    pub tablespaces: Vec<Spanned<PathBuf>>,
    /// Directory for `pg_wal`, outside the data directory.
    pub wal_dir: Option<Spanned<PathBuf>>,
    /// Locales to generate besides `en_US.UTF-8`.
    #[serde(default)]
    pub locales: Vec<Spanned<String>>,
    /// Allows different glibc versions, and skips the collation checks of a site switchover. Safe only if all indexed
    /// text uses the `"C"` collation.
    #[serde(default)]
    pub mixed_glibc: bool,
    /// An apt repository with PostgreSQL packages, for versions that the hosts' distribution lacks.
    pub repository: Option<Spanned<RepositorySection>>,
    /// pgha's replication role; fixed at installation. Default: `"replicator"`.
    pub replication_user: Option<Spanned<String>>,
    /// pgha neither sets nor rotates the password of `postgres`. Default: `false`.
    pub keep_superuser_password: Option<bool>,
    /// Roles with an MD5 password can log in.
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
    /// `"physical"` or `"logical"`. Default: `"logical"` with a `database`.
    #[serde(rename = "type")]
    pub kind: Option<SlotType>,
    /// The database of a logical slot.
    pub database: Option<String>,
    /// Its output plugin.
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
    /// An `https://`, `http://` or `file:/` URL. A login belongs in the hosts' `/etc/apt/auth.conf.d`. Default:
    /// `"https://apt.postgresql.org/pub/repos/apt"`.
    pub url: Option<Spanned<String>>,
    /// File with its public key; required for any other URL.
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
    /// Name of the host and its member: up to 50 letters, digits, `-`, `_` and `.`.
    pub name: Spanned<String>,
    /// IP address or host name for SSH. Default: `name`.
    pub address: Option<Spanned<String>>,
    /// Address for the other hosts. Default: `address`.
    pub cluster_address: Option<Spanned<String>>,
    /// What runs on the host.
    pub roles: Spanned<Vec<Spanned<Role>>>,
    /// Its availability zone. Set it on all hosts or on none.
    pub zone: Option<Spanned<String>>,
    /// Overrides `[ssh]` for this host.
    #[serde(default)]
    pub ssh: SshSection,
    /// The member's tags, such as `nofailover`.
    #[serde(default)]
    pub tags: Tags,
    /// Makes the member a delayed standby, such as `"1h"`. Implies `nofailover`, `nosync` and `noloadbalance`.
    pub delay: Option<Spanned<String>>,
    /// Overrides `[postgres.parameters]` on this member.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub parameters: BTreeMap<Spanned<String>, Spanned<toml::Value>>,
}

impl HostSection {
    pub(crate) fn has(&self, role: Role) -> bool {
        self.roles.get_ref().iter().any(|own| *own.get_ref() == role)
    }
}
