//! The cluster that an inventory describes, validated and with all defaults filled in.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::num::NonZeroU8;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ipnet::IpNet;
use pgha_core::config::{Clear, SUPERUSER, VerifyClient, WatchdogMode};
use pgha_core::lease::timing::{Profile, Timing};
use pgha_core::postgres::version::PgVersion;
use pgha_core::types::name::{ClusterName, SlotName};
use pgha_core::types::time::Millis;
use pgha_core::wire::PermanentSlot;

use super::adoption::{Adoption, AdoptionIntent};
use super::authentication::Authentication;
use super::backups::{Backups, S3};
use super::clone::CloneSource;
use super::environment::Environment;
use super::hooks::Hooks;
pub use super::host::Host;
use super::network::{AllowedNetwork, Families};
use super::pooler::Pooler;
use super::repository::Repository;
use super::role::Role;
use super::schema::{ReadBalance, Synchronous, Tls};
pub use super::sql_objects::Database;
use super::sql_objects::DatabaseRole;
use super::standby_cluster::{ExternalSource, Source, StandbyCluster};
use super::virtual_ip::VirtualIp;

/// Port of the agent's REST API.
pub const REST_PORT: u16 = 8008;
/// ZooKeeper's port for clients with certificates.
pub const ZOOKEEPER_TLS_PORT: u16 = 2281;
/// ZooKeeper's plaintext client port, which closes once all agents have certificates.
pub const ZOOKEEPER_PORT: u16 = 2181;
/// ZooKeeper's ports between servers: followers to leader, and elections.
pub const ZOOKEEPER_PEER_PORTS: (u16, u16) = (2888, 3888);
/// Port of pgBackRest's TLS server.
pub const PGBACKREST_PORT: u16 = 8432;
/// The loopback ports on which HAProxy takes PgBouncer's server connections, for writes and for reads.
pub const POOLER_RELAY_PORTS: (u16, u16) = (16_432, 16_433);
/// The PostgreSQL role whose members may look up passwords for PgBouncer.
pub const POOLER_ROLE: &str = pgha_core::config::Pooler::LOOKUP_ROLE;
/// The default watchdog device, an alias of `/dev/watchdog0`.
pub const WATCHDOG: &str = "/dev/watchdog";

/// A cluster to install.
#[derive(Debug, Clone)]
pub struct Cluster {
    /// The text of its inventory.
    pub text: Arc<str>,
    /// The cluster name.
    pub name: ClusterName,
    /// The timing profile.
    pub profile: Profile,
    /// How long an unresponsive primary is waited for.
    pub failover_delay: Millis,
    /// Whether commits wait for a standby.
    pub synchronous: Option<Synchronous>,
    /// For how many standbys they wait.
    pub synchronous_node_count: Option<NonZeroU8>,
    /// Failsafe mode: whether a primary keeps running without ZooKeeper while all members promise not to take over.
    pub failsafe: Option<bool>,
    /// Major version of PostgreSQL.
    pub version: PgVersion,
    /// TCP port of PostgreSQL.
    pub port: u16,
    /// Whether a primary needs the kernel watchdog.
    pub watchdog: WatchdogMode,
    /// The watchdog device of the database hosts.
    pub watchdog_device: String,
    /// The WAL archive.
    pub archive: Archive,
    /// Where its first data comes from, if the inventory has `[clone]`.
    pub clone_source: Option<CloneSource>,
    /// The members' hooks, if there are any.
    pub hooks: Option<Hooks>,
    /// What it follows at first, with `[standby_cluster]` or an adoption to new hosts.
    pub standby_cluster: Option<StandbyCluster>,
    /// The source whose data it takes over, until the adoption is finished.
    pub adopt: Option<Adoption>,
    /// What this run may do about an adoption.
    pub adoption_intent: AdoptionIntent,
    /// Roles and passwords that existed before the cluster.
    pub logins: Logins,
    /// Permanent replication slots.
    pub slots: BTreeMap<SlotName, PermanentSlot>,
    /// The other pgha site, from `[standby_cluster]` or the pairing file.
    pub pairing: Option<Pairing>,
    /// `--unpair`: the hosts may forget the other site.
    pub unpairs: bool,
    /// HAProxy's ports and settings.
    pub haproxy: Haproxy,
    /// The address that follows a healthy balancer.
    pub virtual_ip: Option<VirtualIp>,
    /// PgBouncer on the balancers, if the inventory has `[pooler]`.
    pub pooler: Option<Pooler>,
    /// Access to the agents' REST API.
    pub rest: Rest,
    /// `postgresql.conf` settings that the user chose.
    pub parameters: BTreeMap<String, String>,
    /// PostgreSQL's environment variables.
    pub environment: Environment,
    /// Lines of `pg_hba.conf` that the user chose.
    pub hba: Vec<String>,
    /// The files and user name maps that those lines refer to.
    pub authentication: Authentication,
    /// Networks from which clients connect.
    pub clients: Vec<AllowedNetwork>,
    /// Networks from which the role `postgres` may connect.
    pub superuser: Vec<AllowedNetwork>,
    /// Whether PostgreSQL clients must use TLS.
    pub tls: Tls,
    /// Extension packages for the database hosts.
    pub packages: Vec<String>,
    /// An additional source of PostgreSQL's packages.
    pub repository: Option<Repository>,
    /// Whether a firewall admits only the connections that the roles need.
    pub firewall: bool,
    /// Whether hosts and clients use IPv6.
    pub families: Families,
    /// OS users, or groups prefixed with `%`, that may manage the cluster with `sudo`. The rule grants nothing else.
    pub operators: Vec<String>,
    /// Tablespace directories on the database hosts.
    pub tablespaces: Vec<String>,
    /// Directory for `pg_wal`, on a disk of its own.
    pub wal_dir: Option<String>,
    /// Locales that databases use.
    pub locales: Vec<String>,
    /// Whether members may have different versions of the C library.
    pub mixed_glibc: bool,
    /// The roles inside PostgreSQL that have an entry in `[[roles]]`.
    pub roles: Vec<DatabaseRole>,
    /// The databases, each with its owner.
    pub databases: Vec<Database>,
    /// The hosts, in the order of the inventory.
    pub hosts: Vec<Host>,
    /// The `known_hosts` file.
    pub known_hosts: Option<PathBuf>,
    /// Warnings about choices that are valid but risky or ineffective.
    pub remarks: Vec<String>,
}

/// Two sites, as seen from one of them.
#[derive(Debug, Clone)]
pub struct Pairing {
    /// This site's inventory file.
    pub own: PathBuf,
    /// The other site's.
    pub other: PathBuf,
    /// The other site, or the report of why its inventory cannot be used. That must not prevent a promotion.
    pub cluster: Result<Box<Cluster>, String>,
}

/// Where WAL is archived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Archive {
    /// pgBackRest repositories.
    Pgbackrest {
        /// The repositories and schedules.
        backups: Box<Backups>,
    },
    /// A directory that every database host mounts.
    Directory {
        /// The directory.
        path: PathBuf,
    },
}

/// HAProxy's ports and settings.
#[derive(Debug, Clone)]
pub struct Haproxy {
    /// The read-write port, which leads to the primary.
    pub port: u16,
    /// The read-only port, which leads to the standbys.
    pub read_port: u16,
    /// The port of the statistics page.
    pub stats_port: u16,
    /// Networks that may open the statistics page.
    pub stats_networks: Vec<IpNet>,
    /// Whether the inventory lists them, instead of the default of all private networks.
    pub lists_stats_networks: bool,
    /// Whether the statistics page is served over HTTPS.
    pub stats_tls: bool,
    /// Timeout for idle sessions, in seconds.
    pub idle_timeout: Option<u32>,
    /// The replication lag in seconds above which a standby gets no new sessions.
    pub max_read_lag: Option<u32>,
    /// How readers are distributed over the standbys.
    pub read_balance: ReadBalance,
    /// Whether each application connects to the balancer on its own host.
    pub is_local: bool,
}

/// How clients reach a balancer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientPath {
    /// At an address that moves to a healthy one.
    VirtualIp(std::net::IpAddr),
    /// On their own host.
    Local,
    /// By trying each in turn.
    MultiHost,
    /// There is only one.
    Single,
}

/// Access to the agents' REST API.
#[derive(Debug, Clone)]
pub struct Rest {
    /// Which requests other hosts may send without TLS.
    pub clear: Clear,
    /// Whether clients need a certificate.
    pub verify_client: VerifyClient,
    /// Networks that may send modifying requests; all if empty.
    pub allowlist: Vec<IpNet>,
}

/// How pgha treats roles and passwords that existed before the cluster.
#[derive(Debug, Clone)]
pub struct Logins {
    /// The name of the replication role. `Secrets::replication_user` has the name in effect.
    pub replication_user: Option<String>,
    /// Whether pgha leaves the password of `postgres` alone.
    pub keep_superuser_password: Option<bool>,
    /// Whether roles with an MD5 password can log in.
    pub md5_passwords: bool,
    /// The databases on which `PUBLIC` has `CONNECT`.
    pub public_databases: BTreeSet<String>,
    /// Whether [`Cluster::hba`] alone decides on logins. [`Cluster::clients`] then matters only to firewalls.
    pub hba_only: bool,
    /// With that, the network whose rules apply to the clients of a balancer; by default the balancer's address.
    pub proxied_clients: Option<IpNet>,
}

impl Logins {
    /// The method of `pg_hba.conf` for clients. With `md5`, a role that has a SCRAM password still uses SCRAM.
    pub fn method(&self) -> &'static str {
        if self.md5_passwords { "md5" } else { "scram-sha-256" }
    }
}

/// Hosts that leave the cluster.
#[derive(Debug, Clone, Default)]
pub struct Leaving {
    /// The hosts, with their roles cleared so that no configuration refers to them.
    pub hosts: Vec<Host>,
    /// Whether databases, backups and the like are removed as well.
    pub with_data: bool,
}

impl Leaving {
    /// Selects hosts of `cluster` by name.
    pub fn of(cluster: &Cluster, names: &[String], with_data: bool) -> Self {
        let named = cluster.hosts.iter().filter(|host| names.iter().any(|name| name == host.name.as_str()));
        Self { hosts: named.map(|host| Host { roles: BTreeSet::new(), ..host.clone() }).collect(), with_data }
    }

    /// Whether a host is one of them.
    pub fn has(&self, host: &Host) -> bool {
        self.hosts.iter().any(|leaving| leaving.name == host.name)
    }
}

impl Cluster {
    /// The inventory file of the other pgha site, from either side.
    pub fn other_inventory(&self) -> Option<&Path> {
        self.pairing.as_ref().map(|pairing| pairing.other.as_path())
    }

    /// The other pgha site, if its inventory can be used.
    pub fn other_site(&self) -> Option<&Self> {
        self.pairing.as_ref()?.cluster.as_deref().ok()
    }

    /// Leaves the other site out of the hosts' files. This one still counts as a site, which may have no primary.
    pub fn forget_other_site(&mut self) {
        if let Some(pairing) = &mut self.pairing {
            pairing.cluster = Err("--unpair excludes the other site".to_owned());
        }
        self.unpairs = true;
    }

    /// This site, and then the other one.
    pub fn sites(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.other_site())
    }

    /// The hosts with a role at this site, and then those at the other one.
    pub fn at_both_sites(&self, role: Role) -> impl Iterator<Item = &Host> {
        self.sites().flat_map(move |site| site.with(role))
    }

    /// The source, if pgha does not manage it.
    pub fn external_source(&self) -> Option<&ExternalSource> {
        match &self.standby_cluster.as_ref()?.source {
            Source::External(source) => Some(source),
            Source::Inventory(_) => None,
        }
    }

    /// The adoption, if the cluster's hosts are not those of the source.
    pub fn adoption_to_new_hosts(&self) -> Option<&Adoption> {
        self.adopt.as_ref().filter(|adoption| !adoption.in_place)
    }

    /// The addresses of the source's hosts that stream from the members after a cutover to new hosts.
    pub fn following_sources(&self) -> Vec<IpAddr> {
        let hosts = self.adoption_to_new_hosts().into_iter().flat_map(|adoption| &adoption.hosts);
        hosts.filter_map(|source| source.host.cluster_address.ip()).collect()
    }

    /// The adoption, if the source's hosts are members.
    pub fn adoption_in_place(&self) -> Option<&Adoption> {
        self.adopt.as_ref().filter(|adoption| adoption.in_place)
    }

    /// Whether pgha neither knows nor sets the password of `postgres`.
    pub fn keeps_superuser_password(&self) -> bool {
        self.logins.keep_superuser_password == Some(true)
    }

    /// Whether pgha sets the password of one of its roles or of a database owner.
    pub fn sets_password_of(&self, role: &str) -> bool {
        role != SUPERUSER || !self.keeps_superuser_password()
    }

    /// Whether it has another site or an external source, and so may be a standby cluster.
    pub fn has_site(&self) -> bool {
        self.pairing.is_some() || self.standby_cluster.is_some()
    }

    /// Its S3 repository.
    pub fn s3(&self) -> Option<&S3> {
        self.backups()?.s3()
    }

    /// The hosts with a role, in the order of the inventory.
    pub fn with(&self, role: Role) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(move |host| host.has(role))
    }

    /// The repositories and schedules; `None` with a directory archive.
    pub fn backups(&self) -> Option<&Backups> {
        match &self.archive {
            Archive::Pgbackrest { backups } => Some(backups),
            Archive::Directory { .. } => None,
        }
    }

    /// The timeouts of the timing profile and the failover delay.
    pub fn timing(&self) -> Timing {
        Timing::of(self.profile).with_failover_delay(self.failover_delay)
    }

    /// `PGDATA` on a host.
    pub fn data_dir(&self, host: &Host) -> String {
        host.platform().data_dir(self.version)
    }

    /// The directory of PostgreSQL's programs on a host.
    pub fn bin_dir(&self, host: &Host) -> String {
        host.platform().bin_dir(self.version)
    }

    /// The entry of `[[roles]]` with this name.
    pub fn declared_role(&self, name: &str) -> Option<&DatabaseRole> {
        self.roles.iter().find(|role| role.name == name)
    }

    /// The owners of databases that have no entry in `[[roles]]`.
    pub fn undeclared_owners(&self) -> BTreeSet<&str> {
        let owners = self.databases.iter().map(|database| database.owner.as_str());
        let declared: BTreeSet<&str> = self.roles.iter().map(|role| role.name.as_str()).collect();
        owners.filter(|owner| !declared.contains(owner)).collect()
    }

    /// The roles of applications whose passwords the secrets file may hold.
    pub fn password_roles(&self) -> BTreeSet<&str> {
        let declared = self.roles.iter().filter(|role| role.uses_password()).map(|role| role.name.as_str());
        declared.chain(self.undeclared_owners()).collect()
    }
}
