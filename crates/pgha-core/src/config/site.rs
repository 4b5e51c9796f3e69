//! Section `[site]` of `agent.toml`: the other site, which is the source while this cluster is a standby cluster.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::error::ConfigError;
use crate::{
    types::{address::Address, name::SlotName},
    wire::site,
};

/// Exactly one of `agents` and `hosts` is set. Members log in there with their own replication and rewind roles.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Site {
    /// The REST addresses of the members of another pgha cluster.
    #[serde(default)]
    pub agents: Vec<Address>,
    /// The servers of a source that pgha does not manage. The primary among them is followed.
    #[serde(default)]
    pub hosts: Vec<Address>,
    /// After a promotion, `hosts` are standbys of this cluster: it keeps a slot for them, and can hand over to them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows: bool,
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

impl Site {
    /// Whether the other site is a pgha cluster.
    pub fn is_paired(&self) -> bool {
        !self.agents.is_empty()
    }

    /// `rest` and `postgres` are the addresses that this member advertises.
    pub(super) fn check(&self, rest: &str, postgres: &str) -> Result<(), ConfigError> {
        let wrong = |key, value: &str, why: &str| {
            Err(ConfigError::Value { key, value: format!("{value:?}"), why: why.to_owned() })
        };
        if self.agents.is_empty() == self.hosts.is_empty() {
            return wrong("site", "", "needs either `agents` or `hosts`, but not both");
        }
        if let Err(error) = Address::try_from(postgres.to_owned()) {
            return wrong("postgres.advertise", postgres, &error.to_string());
        }
        for (key, addresses, own) in [("site.agents", &self.agents, rest), ("site.hosts", &self.hosts, postgres)] {
            if addresses.iter().any(|address| address.to_string() == own) {
                return wrong(key, own, "is this member's own address");
            }
        }
        if self.is_paired() && self.slot != site::slot() {
            return wrong("site.slot", self.slot.as_str(), "applies only to `hosts`");
        }
        if self.is_paired() && self.follows {
            return wrong("site.follows", "true", "applies only to `hosts`");
        }
        if let Some(command) = &self.restore_command
            && (!command.contains("%f") || !command.contains("%p") || command.contains(['\n', '\0']))
        {
            // The command may contain a credential.
            return wrong("site.restore_command", "...", "must be a single line with %f and %p");
        }
        match &self.sslrootcert {
            Some(path) if !path.is_absolute() => {
                wrong("site.sslrootcert", &path.display().to_string(), "must be an absolute path")
            }
            None if matches!(self.sslmode, SslMode::VerifyCa | SslMode::VerifyFull) => {
                wrong("site.sslmode", self.sslmode.as_str(), "needs site.sslrootcert")
            }
            _ => Ok(()),
        }
    }
}

/// The values of libpq's `sslmode` that pgha supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SslMode {
    /// No TLS.
    Disable,
    /// TLS without verification.
    #[default]
    Require,
    /// TLS with any certificate of `sslrootcert`.
    VerifyCa,
    /// TLS with a certificate of `sslrootcert` for the host.
    VerifyFull,
}

impl SslMode {
    /// The value in a connection string.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Disable => "disable",
            Self::Require => "require",
            Self::VerifyCa => "verify-ca",
            Self::VerifyFull => "verify-full",
        }
    }
}
