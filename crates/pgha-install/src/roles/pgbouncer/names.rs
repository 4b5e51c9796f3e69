//! The package, units, files and certificate of a pooler.

use pgha_inventory::Pooler;

use crate::credentials::pki::{AddressNames, Authority, CertificateKind, CommonName};

pub(crate) const PACKAGE: &str = "pgbouncer";
/// The OS user. Unlike the package's `postgres`, it cannot read the data of a member on the same host.
pub(super) const USER: &str = "pgha-pgbouncer";
pub(crate) const WRITE_UNIT: &str = "pgha-pgbouncer@write.service";
pub(crate) const READ_UNIT: &str = "pgha-pgbouncer@read.service";
/// The units of all processes that each port can have.
pub(super) const UNITS: [[&str; 4]; 2] = [
    [WRITE_UNIT, "pgha-pgbouncer@write2.service", "pgha-pgbouncer@write3.service", "pgha-pgbouncer@write4.service"],
    [READ_UNIT, "pgha-pgbouncer@read2.service", "pgha-pgbouncer@read3.service", "pgha-pgbouncer@read4.service"],
];

pub(super) const DIRECTORY: &str = "/etc/pgha/pgbouncer";
pub(super) const HBA_FILE: &str = "/etc/pgha/pgbouncer/hba.conf";
pub(super) const USERS_FILE: &str = "/etc/pgha/pgbouncer/userlist.txt";
pub(super) const CA_FILE: &str = "/etc/pgha/pgbouncer/ca.crt";
/// The pooler's certificate and key, for its clients.
pub(super) const CERTIFICATE_FILE: &str = "/etc/pgha/pgbouncer/server.pem";

/// The name under which PgBouncer reaches the database `postgres` for its `auth_query`.
pub(super) const AUTH_DATABASE: &str = "pgha_pooler_auth";

pub(crate) const CERTIFICATE: CertificateKind = CertificateKind {
    directory: "pgbouncer/",
    authority: Authority::Cluster,
    common_name: CommonName::ServiceOnHost("PgBouncer"),
    for_localhost: true,
    address_names: AddressNames::Never,
};

/// One of the two poolers of a balancer. A process listens on only one port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Instance {
    Write,
    Read,
}

impl Instance {
    pub(crate) const ALL: [Self; 2] = [Self::Write, Self::Read];

    /// The instance name in the unit of a process, which is numbered from 1.
    pub(super) fn name(self, process: u8) -> String {
        let name = if self == Self::Write { "write" } else { "read" };
        if process == 1 { name.to_owned() } else { format!("{name}{process}") }
    }

    /// The numbers and units of its processes.
    pub(super) fn processes(self, pooler: &Pooler) -> impl Iterator<Item = (u8, &'static str)> + use<> {
        (1..=pooler.processes).zip(UNITS[self as usize])
    }

    /// That of its first process.
    pub(super) fn unit(self) -> &'static str {
        UNITS[self as usize][0]
    }

    /// That of its first process.
    pub(super) fn config_file(self) -> String {
        self.config_file_of(1)
    }

    pub(super) fn config_file_of(self, process: u8) -> String {
        format!("{DIRECTORY}/{}.ini", self.name(process))
    }

    /// The most server connections of one process to one database, if the operator has chosen a number.
    pub(super) fn database_limit(self, pooler: &Pooler) -> Option<u32> {
        let limit = if self == Self::Write { pooler.pool_size } else { pooler.read_pool_size };
        limit.map(|limit| (limit / u32::from(pooler.processes)).max(1))
    }

    /// The port for its clients.
    pub(crate) fn port(self, pooler: &Pooler) -> u16 {
        match self {
            Self::Write => pooler.port,
            Self::Read => pooler.read_port,
        }
    }
}
