//! Section `[postgres]` of `agent.toml`: paths, addresses, roles and parameters of the local server.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::tls::Tls;
use crate::postgres::version::PgVersion;

/// The default name of the superuser.
pub const SUPERUSER: &str = "postgres";

/// The default name of the role that standbys connect as.
pub const REPLICATION_USER: &str = "replicator";

/// The default name of the role that `pg_rewind` connects as.
pub const REWIND_USER: &str = "pgha_rewind";

/// The role of `postgres_exporter`, and the system user that may log in as it.
pub const EXPORTER_USER: &str = "pgha_exporter";

/// Where that exporter listens on 127.0.0.1. Its usual port stays free for an operator's own.
pub const EXPORTER_PORT: u16 = 19187;

/// What `pg_rewind` calls on the source. Everybody may call the last three, unless an operator has revoked that.
pub const REWIND_FUNCTIONS: [&str; 7] = [
    "pg_ls_dir(text, boolean, boolean)",
    "pg_stat_file(text, boolean)",
    "pg_read_binary_file(text)",
    "pg_read_binary_file(text, bigint, bigint, boolean)",
    "pg_current_wal_insert_lsn()",
    "pg_tablespace_location(oid)",
    "set_config(text, text, boolean)",
];

/// The settings of the replication role, as `pg_db_role_setting` has them. A standby's slot sync worker opens an ordinary
/// session with it. They cannot be options in `primary_conninfo`, because a WAL sender cannot check the privilege.
pub const SLOT_SYNC_DEFAULTS: [&str; 2] = ["event_triggers=off", "transaction_timeout=0"];

/// Section `[postgres]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Postgres {
    /// The major version of the programs and the data.
    #[serde(default)]
    pub version: PgVersion,
    /// Directory of `postgres`, `initdb`, `pg_rewind`, …; by default that of Debian's package.
    #[serde(default)]
    pub bin_dir: PathBuf,
    /// `PGDATA`; the default depends on the version.
    #[serde(default)]
    pub data_dir: PathBuf,
    /// Only `pghactl reinit` replaces an existing data directory with a clone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_data: bool,
    /// A directory for `pg_wal` on a separate disk; by default it is in `data_dir`. Applies at the next clone or
    /// `initdb`.
    #[serde(default)]
    pub wal_dir: Option<PathBuf>,
    /// Tablespace directories, which every member must have.
    #[serde(default)]
    pub tablespaces: Vec<PathBuf>,
    /// Directory of the Unix socket.
    #[serde(default = "default_socket_dir")]
    pub socket_dir: PathBuf,
    /// `listen_addresses`.
    #[serde(default = "default_listen")]
    pub listen: String,
    /// TCP port.
    #[serde(default = "default_port")]
    pub port: u16,
    /// The `host:port` at which the other members and HAProxy reach PostgreSQL.
    pub advertise: String,
    /// What starts PostgreSQL.
    #[serde(default)]
    pub supervisor: Supervisor,
    /// The systemd unit that runs PostgreSQL, with `supervisor = "systemd"`.
    #[serde(default = "default_unit")]
    pub unit: String,
    /// Locale of a new cluster.
    #[serde(default = "default_locale")]
    pub locale: String,
    /// Name of the superuser that `initdb` creates.
    #[serde(default = "default_superuser")]
    pub superuser: String,
    /// The agent neither checks nor sets the superuser's password.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_superuser_password: bool,
    /// Name of the role that standbys connect as.
    #[serde(default = "default_replicator")]
    pub replication_user: String,
    /// Name of the role that `pg_rewind` connects as.
    #[serde(default = "default_rewinder")]
    pub rewind_user: String,
    /// Parameters derived from this host, for example from its memory. Those in the `config` znode override them.
    #[serde(default)]
    pub defaults: BTreeMap<String, String>,
    /// Parameters of this member. They override those in the `config` znode.
    #[serde(default)]
    pub parameters: BTreeMap<String, String>,
    /// Lines of `pg_hba.conf` after the ones that pgha itself needs.
    #[serde(default)]
    pub hba: Vec<String>,
    /// Lines of `pg_ident.conf`. Without any, the agent leaves an operator's file alone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ident: Vec<String>,
    /// With `tls`, the `ssl_ca_file` instead of `tls.authority`: the CAs of the members and those of clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ssl_ca_file: Option<PathBuf>,
    /// With `tls`, the `ssl_crl_file`. It needs a CRL of every trusted CA, including the members'.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ssl_crl_file: Option<PathBuf>,
    /// Networks from which members replicate, in CIDR notation.
    #[serde(default = "default_replication_networks")]
    pub replication_networks: Vec<String>,
    /// TLS for PostgreSQL; members then authenticate each other with certificates. If absent, the `ssl` parameters
    /// decide.
    #[serde(default)]
    pub tls: Option<Tls>,
}

impl Postgres {
    /// The server's TLS parameters; none without `tls`.
    pub fn tls_settings(&self) -> BTreeMap<String, String> {
        let Some(tls) = &self.tls else { return BTreeMap::new() };
        let files = [("ssl_ca_file", &self.ssl_ca_file), ("ssl_crl_file", &self.ssl_crl_file)];
        let files = files.into_iter().filter_map(|(name, path)| Some((name, path.as_ref()?.display().to_string())));
        tls.settings().chain(files).map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// Fills in the directories that the file omits, because their defaults depend on the version.
    pub(super) fn apply_version_defaults(&mut self) {
        for (path, default) in
            [(&mut self.bin_dir, self.version.default_bin_dir()), (&mut self.data_dir, self.version.default_data_dir())]
        {
            if path.as_os_str().is_empty() {
                *path = default;
            }
        }
    }
}

/// What starts PostgreSQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Supervisor {
    /// A separate systemd unit, started over D-Bus.
    #[default]
    Systemd,
    /// The agent, in a separate process session; for tests and for hosts without D-Bus.
    Direct,
}

fn default_socket_dir() -> PathBuf {
    "/var/run/postgresql".into()
}

fn default_listen() -> String {
    "0.0.0.0".into()
}

fn default_port() -> u16 {
    5432
}

fn default_unit() -> String {
    "pgha-postgres.service".into()
}

fn default_locale() -> String {
    "en_US.UTF-8".into()
}

fn default_superuser() -> String {
    SUPERUSER.into()
}

fn default_replicator() -> String {
    REPLICATION_USER.into()
}

fn default_rewinder() -> String {
    REWIND_USER.into()
}

fn default_replication_networks() -> Vec<String> {
    vec!["samenet".into()]
}
