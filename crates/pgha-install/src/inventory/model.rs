//! The cluster that an inventory asks for: checked, defaults filled in, nothing left to guess.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;

use pgha_core::config::{Clear, Tags, VerifyClient, WatchdogMode};
use pgha_core::lease::timing::{Profile, Timing};
use pgha_core::types::name::{ClusterName, NodeName};

use crate::engine::legacy::LegacyAccess;
use crate::inventory::{ReadBalance, Role, Synchronous, Tls};

/// Port of the agent's REST API.
pub const REST_PORT: u16 = 8008;
/// ZooKeeper's port for clients with certificates.
pub const ZOOKEEPER_TLS_PORT: u16 = 2281;
/// ZooKeeper's port for clients in clear, which closes when all agents have certificates.
pub const ZOOKEEPER_PORT: u16 = 2181;
/// ZooKeeper's ports between servers: followers to leader, and elections.
pub const ZOOKEEPER_PEER_PORTS: (u16, u16) = (2888, 3888);
/// Port of pgBackRest's TLS server.
pub const PGBACKREST_PORT: u16 = 8432;
/// The agent's configuration file.
pub(crate) const AGENT_CONFIG: &str = "/etc/pgha/agent.toml";
/// The kernel's first watchdog, under its old name.
pub const WATCHDOG: &str = "/dev/watchdog";

/// A cluster to install.
#[derive(Debug, Clone)]
pub struct Cluster {
    /// Its name.
    pub name: ClusterName,
    /// Profile of the timings of leadership.
    pub profile: Profile,
    /// Whether commits wait for a standby.
    pub synchronous: Option<Synchronous>,
    /// Whether a primary without ZooKeeper goes on while all members promise not to lead.
    pub failsafe: Option<bool>,
    /// Major version of Postgres.
    pub version: u16,
    /// TCP port of Postgres.
    pub port: u16,
    /// Whether a primary needs the kernel watchdog.
    pub watchdog: WatchdogMode,
    /// The kernel watchdog, on each host with a member.
    pub watchdog_device: String,
    /// The WAL archive.
    pub archive: Archive,
    /// Ports of the balancer.
    pub haproxy: Haproxy,
    /// Who may ask the agents.
    pub rest: Rest,
    /// `postgresql.conf` settings that the user chose.
    pub parameters: BTreeMap<String, String>,
    /// Lines of `pg_hba.conf` that the user chose.
    pub hba: Vec<String>,
    /// Networks from which clients connect.
    pub clients: Vec<String>,
    /// Networks from which the role `postgres` may connect.
    pub superuser: Vec<String>,
    /// Whether they come by TLS.
    pub tls: Tls,
    /// The legacy access for which the inventory sets no key: an upgraded cluster keeps it, whatever the fields above say.
    pub undecided: BTreeSet<LegacyAccess>,
    /// Packages with extensions, on every host with a member.
    pub packages: Vec<String>,
    /// Whether a packet filter lets in only whom the roles need.
    pub firewall: bool,
    /// Users of the hosts, or groups with a `%` before them, that may look after the cluster with `sudo`.
    pub operators: Vec<String>,
    /// Directories for tablespaces, on every host with a member.
    pub tablespaces: Vec<String>,
    /// Directory for `pg_wal`, on a disk of its own.
    pub wal_dir: Option<String>,
    /// Locales that databases use.
    pub locales: Vec<String>,
    /// Whether members may have different versions of the C library.
    pub mixed_glibc: bool,
    /// Databases to make, each with its owner.
    pub databases: Vec<Database>,
    /// The hosts, in the order of the inventory.
    pub hosts: Vec<Host>,
    /// File of known host keys.
    pub known_hosts: Option<PathBuf>,
    /// What is allowed but worth saying.
    pub remarks: Vec<String>,
}

/// Where finished WAL goes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Archive {
    /// A pgBackRest repository on this host.
    Pgbackrest {
        /// Name of the host with role `archive`.
        host: String,
        /// Full backups kept.
        keep_full: u32,
        /// Whether WAL and backups are encrypted.
        encrypt: bool,
    },
    /// A directory that every database host mounts.
    Directory {
        /// The directory.
        path: PathBuf,
    },
}

/// Ports of the balancer.
#[derive(Debug, Clone)]
pub struct Haproxy {
    /// Always the primary.
    pub port: u16,
    /// The standbys.
    pub read_port: u16,
    /// The statistics page.
    pub stats_port: u16,
    /// The networks from which the statistics page can be seen.
    pub stats_networks: Vec<String>,
    /// Whether the statistics page is served over HTTPS.
    pub stats_tls: bool,
    /// Whether the inventory sets `postgres.clients`; otherwise the balancer accepts every network.
    pub restricts_clients: bool,
    /// Seconds that a session may be without traffic.
    pub idle_timeout: Option<u32>,
    /// Seconds that a standby may be behind and still get new readers.
    pub max_read_lag: Option<u32>,
    /// How readers are distributed over the standbys.
    pub read_balance: ReadBalance,
}

/// Who may ask the agents.
#[derive(Debug, Clone)]
pub struct Rest {
    /// What other hosts may ask for in clear.
    pub clear: Clear,
    /// Whether clients need a certificate.
    pub verify_client: VerifyClient,
    /// Networks from which something may be changed; none: all.
    pub allowlist: Vec<String>,
}

/// A database and its owner.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Database {
    /// Name of the database.
    pub name: String,
    /// Role that owns it.
    pub owner: String,
}

/// One host.
#[derive(Debug, Clone)]
pub struct Host {
    /// Name of the host and of its member.
    pub name: NodeName,
    /// Address for SSH.
    pub address: String,
    /// Address under which the hosts reach each other.
    pub cluster_address: String,
    /// What runs on it.
    pub roles: BTreeSet<Role>,
    /// How to log in.
    pub ssh: Login,
    /// What its member may become.
    pub tags: Tags,
}

/// How to log in to a host.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Login {
    /// Login name.
    pub user: String,
    /// TCP port.
    pub port: u16,
    /// Private key file; the ssh-agent and `usual_keys` when absent.
    pub key: Option<PathBuf>,
    /// Key files that are tried where none is named.
    pub usual_keys: Vec<PathBuf>,
    /// Whether commands go through `sudo`.
    pub sudo: bool,
    /// How the host is reached.
    pub way: Way,
}

/// How a host is reached.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Way {
    /// By a connection of its own.
    #[default]
    Straight,
    /// Through other hosts, one after the other.
    Through(Vec<Hop>),
    /// Over the streams of a command.
    Command(String),
}

/// A host on the way to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hop {
    /// Its address.
    pub address: String,
    /// How to log in to it.
    pub login: Login,
}

/// Hosts that leave the cluster.
#[derive(Debug, Clone, Default)]
pub struct Leaving {
    /// The hosts, without roles: nothing counts on them any more.
    pub hosts: Vec<Host>,
    /// Whether databases, backups and the like are removed as well.
    pub with_data: bool,
}

impl Leaving {
    /// These hosts of a cluster.
    pub fn of(cluster: &Cluster, names: &[String], with_data: bool) -> Self {
        let named = cluster.hosts.iter().filter(|host| names.iter().any(|name| name == host.name.as_str()));
        Self { hosts: named.map(|host| Host { roles: BTreeSet::new(), ..host.clone() }).collect(), with_data }
    }

    /// Whether a host is one of them.
    pub fn has(&self, host: &Host) -> bool {
        self.hosts.iter().any(|leaving| leaving.name == host.name)
    }
}

impl Host {
    /// Whether `role` runs here.
    pub fn has(&self, role: Role) -> bool {
        self.roles.contains(&role)
    }

    /// The cluster address with a port; an IPv6 address gets its brackets.
    pub fn endpoint(&self, port: u16) -> String {
        endpoint(&self.cluster_address, port)
    }
}

/// `address:port`; an IPv6 address gets its brackets.
pub fn endpoint(address: &str, port: u16) -> String {
    if address.contains(':') { format!("[{address}]:{port}") } else { format!("{address}:{port}") }
}

impl Cluster {
    /// The hosts with a role, in the order of the inventory.
    pub fn with(&self, role: Role) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(move |host| host.has(role))
    }

    /// The timings of leadership.
    pub fn timing(&self) -> Timing {
        Timing::of(self.profile)
    }

    /// `PGDATA`.
    pub fn data_dir(&self) -> String {
        format!("/var/lib/postgresql/{}/pgha", self.version)
    }

    /// The networks from which members replicate: exactly their addresses where those are numbers.
    pub fn replication_networks(&self) -> Vec<String> {
        let exact: Option<Vec<String>> = self
            .with(Role::Postgres)
            .map(|host| {
                let address: IpAddr = host.cluster_address.parse().ok()?;
                Some(format!("{address}/{}", if address.is_ipv4() { 32 } else { 128 }))
            })
            .collect();
        exact.unwrap_or_else(|| vec!["samenet".to_owned()])
    }

    /// Roles that own databases, each once.
    pub fn owners(&self) -> BTreeSet<&str> {
        self.databases.iter().map(|database| database.owner.as_str()).collect()
    }
}
