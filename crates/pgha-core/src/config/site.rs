//! Section `[site]` of `agent.toml`: the other site, which is the source while this cluster is a standby cluster.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::{
    types::{address::Address, name::SlotName},
    wire::site,
};

/// Exactly one of `agents` and `hosts` is set. Members log in there with their own replication and rewind roles.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Site {
    /// The REST addresses of the members of another pgha cluster.
    #[serde(default)]
    pub agents: Vec<Address>,
    /// The servers of a source that pgha does not manage. The primary among them is followed.
    #[serde(default)]
    pub hosts: Vec<Address>,
    /// The physical replication slot on `hosts`.
    #[serde(default = "site::slot")]
    pub slot: SlotName,
    /// libpq's `sslmode` for `hosts`.
    #[serde(default)]
    pub sslmode: SslMode,
    /// The CA of `hosts`.
    #[serde(default)]
    pub sslrootcert: Option<PathBuf>,
    /// Fetches a file from the source's WAL archive, with `%f` and `%p` as in PostgreSQL.
    #[serde(default)]
    pub restore_command: Option<String>,
}

/// The values of libpq's `sslmode` that pgha supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SslMode {
    /// No TLS.
    Disable,
    /// TLS without verification.
    #[default]
    Require,
    /// TLS with a certificate of `sslrootcert` for the host.
    VerifyFull,
}

impl SslMode {
    /// The value in a connection string.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Disable => "disable",
            Self::Require => "require",
            Self::VerifyFull => "verify-full",
        }
    }
}
