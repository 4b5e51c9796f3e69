//! The facts of a host, as typed values.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use jiff::Timestamp;
use pgha_core::wire::rest::{FindingView, SiteStatus};
use pgha_core::wire::{ClusterConfig, MemberRole, UpgradeRecord};

use super::network::{Device, VirtualIpFacts};
use crate::host::apt::sources::Sources;
use crate::host::catalog::Catalog;
use crate::host::ensemble::{Ensemble, Voters};
use crate::host::firewall::HostFirewall;

/// The actual state of a host. Files, units, packages and users appear only if a probe has requested them.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// `ID` of os-release.
    pub os: String,
    /// `VERSION_ID` of os-release.
    pub os_version: String,
    /// `PRETTY_NAME` of os-release.
    pub os_name: String,
    /// `VERSION_CODENAME` of os-release.
    pub os_codename: String,
    /// `uname -m`.
    pub machine: String,
    /// `uname -n`.
    pub hostname: String,
    /// `/etc/machine-id`.
    pub machine_id: String,
    /// Whether the commands run as root.
    pub root: bool,
    /// Whether systemd runs the host.
    pub systemd: bool,
    /// Kind of container, if it is one.
    pub container: Option<String>,
    /// Memory available to PostgreSQL, in KiB.
    pub memory: u64,
    /// Whether a limit of the control group bounds `memory`.
    pub memory_limited: bool,
    /// Free space for /var and the roles' data.
    pub disks: Vec<DiskFact>,
    /// How far the host's clock is ahead of ours.
    pub clock: ClockAhead,
    /// The resolved data directory of a member.
    pub data_dir: Option<DataDir>,
    /// Version of the C library.
    pub glibc: String,
    /// Versions of pgBackRest.
    pub pgbackrest: PgbackrestVersions,
    /// What the version of PgBouncer's package does not tell.
    pub pgbouncer: PgbouncerBuild,
    /// The cluster's backups on its disk, whether or not it still has the role for them.
    pub backups: StoredBackups,
    /// Parameters that the installed PostgreSQL does not know.
    pub unknown_parameters: BTreeSet<String>,
    /// Locales that exist.
    pub locales: BTreeSet<String>,
    /// Watchdog devices, each with its group.
    pub watchdogs: BTreeMap<String, String>,
    /// Watchdog devices that cannot be disarmed.
    pub nowayout: BTreeSet<String>,
    /// Open watchdog devices, each with the program that holds it.
    pub holders: Vec<(String, String)>,
    /// The watchdog that systemd is set to feed, and its timeout.
    pub systemd_watchdog: Option<(String, String)>,
    /// Whether the kernel has the module `softdog`.
    pub softdog: bool,
    /// Users that exist.
    pub users: BTreeSet<String>,
    /// Files that exist.
    pub files: BTreeMap<String, FileFact>,
    /// Configuration files that are unmodified since their package installed them.
    pub pristine: BTreeSet<String>,
    /// systemd units.
    pub units: BTreeMap<String, UnitFact>,
    /// Versions of the installed packages. Where the operator installs them, those of their programs, or empty.
    pub packages: BTreeMap<String, String>,
    /// Required packages that are not installed.
    pub missing: BTreeSet<String>,
    /// The same for optional ones.
    pub missing_optional: BTreeSet<String>,
    /// What the operator has yet to install, under the title of the software that it belongs to.
    pub lacking: BTreeMap<String, Vec<String>>,
    /// The versions that apt offers for missing packages; empty on a host without package lists.
    pub candidates: BTreeMap<String, String>,
    /// What the package sources offer now, if they had to be queried.
    pub sources: Option<Sources>,
    /// IPv4 addresses of the interfaces, without the virtual IP.
    pub devices: Vec<Device>,
    /// The address from which the host connects to the probed IPv6 peer.
    pub ipv6_source: Option<IpAddr>,
    /// The probed host names whose first address is an IPv6 address.
    pub ipv6_names: BTreeSet<String>,
    /// The virtual IP.
    pub virtual_ip: VirtualIpFacts,
    /// Its ufw or firewalld.
    pub firewall: HostFirewall,
    /// TCP listeners.
    pub listeners: Vec<ListenerFact>,
    /// The number of established connections to each probed port, from each address.
    pub clients: BTreeMap<(u16, IpAddr), u32>,
    /// Status codes of the agent's REST API.
    pub agent: BTreeMap<String, u16>,
    /// What the agent reports.
    pub findings: Vec<FindingView>,
    /// The mode of its site, if the agent has another site or a source.
    pub site: Option<SiteStatus>,
    /// The cluster's latest major upgrade, if one is staged on this member.
    pub upgrade: Option<UpgradeRecord>,
    /// The member's role, if its PostgreSQL runs. On a fenced site, no health check shows it.
    pub running_as: Option<MemberRole>,
    /// The units of running PostgreSQL clusters that pgha does not manage.
    pub clusters: BTreeSet<String>,
    /// The number of synced followers, if this host's ZooKeeper server is the leader.
    pub zookeeper_followers: Option<usize>,
    /// Whether a certificate that it presents to other hosts has expired.
    pub certificates_expired: bool,
    /// The earliest expiry of its certificates: `2027-01-31 12:00:00Z`.
    pub certified_until: Option<String>,
    /// The ensemble of ZooKeeper that this host's server is part of.
    pub ensemble: Option<Ensemble>,
    /// The voters in the configuration that this host's server has stored, even if it has no quorum.
    pub stored_voters: Voters,
    /// Whether a changed parameter waits for a restart of PostgreSQL.
    pub pending_restart: bool,
    /// Whether the cluster is paused.
    pub paused: bool,
    /// The members that the cluster has, each with its address, as this host's agent knows them.
    pub members: BTreeMap<String, String>,
    /// The leader's name.
    pub leader: Option<String>,
    /// The names of the synchronous standbys.
    pub synchronous: BTreeSet<String>,
    /// Whether PostgreSQL runs with `ssl = on`; known on the leader.
    pub postgres_ssl: bool,
    /// The cluster's settings, on the leader.
    pub settings: Option<ClusterConfig>,
    /// PostgreSQL roles, on the leader.
    pub roles: BTreeSet<String>,
    /// Those that can log in with a password and are no superusers.
    pub password_roles: BTreeSet<String>,
    /// Databases, on the leader.
    pub databases: BTreeSet<String>,
    /// The details of roles and databases, on the primary of a run that applies them.
    pub catalog: Option<Catalog>,
    /// On the primary, for each database that accepts connections: the checksum of the function with which the pooler can
    /// look up passwords in it, or nothing.
    pub pooler_lookup: BTreeMap<String, String>,
}

impl Facts {
    /// Whether IPv6 is enabled on any interface, which may be the loopback interface.
    pub fn has_ipv6(&self) -> bool {
        self.devices.iter().any(|device| device.address.addr().is_ipv6())
    }

    /// Whether this host's member is the primary.
    pub fn is_primary(&self) -> bool {
        self.agent.get("primary") == Some(&200)
    }

    /// Whether this host's member leads a standby cluster.
    pub fn is_standby_leader(&self) -> bool {
        self.running_as == Some(MemberRole::StandbyLeader)
    }

    /// Whether this host's member is the primary or the standby leader.
    pub fn is_leader(&self) -> bool {
        self.is_primary() || self.is_standby_leader()
    }

    /// Whether this host's member is the primary or a working standby, so that clients may be using the cluster.
    pub fn is_in_use(&self) -> bool {
        // A standby that accepts no readers fails `/replica`, but passes `/readiness`.
        self.is_leader() || ["replica", "readiness"].iter().any(|path| self.agent.get(*path) == Some(&200))
    }

    /// Whether a unit runs.
    pub fn runs(&self, unit: &str) -> bool {
        self.units.get(unit).is_some_and(|unit| matches!(unit.active.as_str(), "active" | "reloading"))
    }
}

/// The build of PgBouncer on a host.
#[derive(Debug, Clone, Default)]
pub struct PgbouncerBuild {
    /// The vulnerabilities that the package's changelog names, and so has fixed.
    pub changelog_cves: BTreeSet<String>,
    /// Whether a process still runs the binary of a previous package.
    pub runs_replaced_binary: bool,
}

/// Versions of pgBackRest on a host.
#[derive(Debug, Clone, Default)]
pub struct PgbackrestVersions {
    /// The version of the binary.
    pub installed: Option<String>,
    /// The version of the TLS server, which a package upgrade does not restart.
    pub running: Option<String>,
}

impl PgbackrestVersions {
    /// Whether the server rejects clients of the installed version.
    pub fn is_server_outdated(&self) -> bool {
        self.installed.is_some() && self.running.is_some() && self.installed != self.running
    }
}

/// What the files of a repository show without its passphrase.
#[derive(Debug, Clone, Default)]
pub struct StoredBackups {
    /// When each backup ended.
    pub ended: Vec<Timestamp>,
    /// When the last WAL arrived.
    pub archived: Option<Timestamp>,
    /// The size of backups and WAL in KiB, unless it takes too long to measure.
    pub size: Option<u64>,
}

impl StoredBackups {
    /// The earliest and the latest time that they can restore.
    pub fn span(&self) -> Option<(Timestamp, Timestamp)> {
        let ended = self.ended.iter().copied();
        ended.clone().min().zip(ended.max().max(self.archived))
    }
}

/// The resolved location of a data directory (`pgha_host::data_dir`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataDir {
    /// The path without symbolic links. Under a mount point or a link's target, the data is in a subdirectory.
    pub path: String,
    /// The owner of the mount point; empty if it is not a mount point.
    pub mount_owner: String,
}

/// The file system of a directory, and its free space.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskFact {
    /// The directory.
    pub path: String,
    /// Free space, in KiB.
    pub free: u64,
    /// The mount point that holds it.
    pub target: String,
}

/// A file, directory or link.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FileFact {
    /// As `stat` names it.
    pub kind: String,
    /// Permission bits.
    pub mode: u32,
    /// Name of the owner.
    pub owner: String,
    /// Name of the group.
    pub group: String,
    /// SHA-256 of a regular file.
    pub sum: String,
    /// The text, if it was requested.
    pub text: Option<String>,
    /// The target of a symbolic link.
    pub target: Option<String>,
}

/// A systemd unit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnitFact {
    /// `LoadState`.
    pub load: String,
    /// `ActiveState`.
    pub active: String,
    /// `SubState`.
    pub sub: String,
    /// `UnitFileState`.
    pub file: String,
    /// Whether systemd has not read its files since they changed.
    pub stale: bool,
}

/// A listening TCP socket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerFact {
    /// Its address.
    pub address: String,
    /// Its port.
    pub port: u16,
    /// Name of the process.
    pub process: String,
    /// Unit of the process; empty when unknown.
    pub unit: String,
}

/// Bounds on how far a host's clock is ahead of the installer's, in milliseconds. They differ by the round-trip time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ClockAhead {
    /// The lower bound.
    pub min: i64,
    /// The upper bound.
    pub max: i64,
}
