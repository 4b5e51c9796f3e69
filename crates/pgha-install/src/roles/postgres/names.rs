//! The units, files and certificates of a member.

use crate::credentials::pki::{AddressNames, Authority, CertificateKind, CommonName};

pub(crate) const AGENT_UNIT: &str = "pgha-agent.service";
pub(super) const EXPORTER_UNIT: &str = "pgha-exporter.service";
pub(crate) const GUARD_UNIT: &str = "pgha-guard.service";
/// Only the agent starts this unit.
pub(crate) const POSTGRES_UNIT: &str = "pgha-postgres.service";
pub(crate) const REHEARSAL_UNIT: &str = "pgha-upgrade-rehearsal.service";

pub(crate) const AGENT_BINARY: &str = "/usr/local/bin/pgha-agent";
pub(crate) const GUARD_BINARY: &str = "/usr/local/bin/pgha-guard";
pub(crate) const PGHACTL: &str = "/usr/local/bin/pghactl";

pub(crate) const CONFIG: &str = "/etc/pgha/agent.toml";
pub(crate) const SECRETS: &str = "/etc/pgha/secrets.toml";
/// The variables of `postgres.environment`, and the copy that the agent has last started PostgreSQL with, if there were any.
pub(in crate::roles) const VARIABLES: &str = "/etc/pgha/postgres.environment";
pub(super) const STARTED_VARIABLES: &str = "/run/pgha/postgres.environment";
/// Holds the lease and the WAL receiver's passwords until the host shuts down.
pub(super) const RUN: &str = "/run/pgha";
/// Holds the agent's journal and the diverged WAL that it has saved.
pub(in crate::roles) const STATE: &str = "/var/lib/pgha";

pub(super) const TLS: &str = "/etc/pgha/tls";
pub(crate) const CA_FILE: &str = "/etc/pgha/tls/ca.crt";
pub(super) const ZOOKEEPER_CA_FILE: &str = "/etc/pgha/tls/zookeeper-ca.crt";
/// The CA of a source that pgha does not manage.
pub(in crate::roles) const EXTERNAL_CA_FILE: &str = "/etc/pgha/tls/source-ca.crt";
pub(crate) const AGENT_PEM: &str = "/etc/pgha/tls/agent.pem";
pub(super) const POSTGRES_PEM: &str = "/etc/pgha/tls/postgres.pem";
pub(super) const ZOOKEEPER_PEM: &str = "/etc/pgha/tls/zookeeper.pem";

/// PostgreSQL's certificate, for its clients and for other members.
pub(crate) const POSTGRES_CERTIFICATE: CertificateKind = CertificateKind {
    directory: "postgres/",
    authority: Authority::Cluster,
    common_name: CommonName::ServiceOnHost("Postgres"),
    for_localhost: false,
    address_names: AddressNames::Never,
};

pub(super) const AGENT_COMMON_NAME: &str = "pgha-agent";

/// The agent's certificate, for its REST API and for other agents. HAProxy compares a member's name with DNS names only.
pub(crate) const AGENT_CERTIFICATE: CertificateKind = CertificateKind {
    directory: "agent/",
    authority: Authority::Cluster,
    common_name: CommonName::Shared(AGENT_COMMON_NAME),
    for_localhost: true,
    address_names: AddressNames::IfHostIsNamedByAddress,
};

/// The agent's certificate for ZooKeeper, whose ACLs name the subject that all agents share.
pub(super) const ZOOKEEPER_CLIENT_CERTIFICATE: CertificateKind = CertificateKind {
    directory: "member/",
    authority: Authority::Ensemble,
    common_name: CommonName::Shared(AGENT_COMMON_NAME),
    for_localhost: false,
    address_names: AddressNames::Never,
};
/// The environment that the agent has last started PostgreSQL with.
pub(super) const POSTGRES_ENVIRONMENT: &str = "/run/pgha/postgres.env";
