//! `secrets.toml`: the passwords of the database roles and the REST API.

use serde::{Deserialize, Serialize};

use super::error::ConfigError;

/// The passwords in `secrets.toml`, which only the agent can read.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Secrets {
    /// Password of the superuser (for remote connections; the local one authenticates as its Unix user).
    pub superuser_password: String,
    /// Password of the replication role.
    pub replication_password: String,
    /// Password of the rewind role.
    pub rewind_password: String,
    /// User name for REST calls that change something.
    pub rest_username: String,
    /// Password for REST calls that change something.
    pub rest_password: String,
    /// Password of the poolers' admin console; only with `[pooler]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pooler_password: Option<String>,
}

impl Secrets {
    /// Parses the text of `secrets.toml`. The error never quotes the text.
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        toml::from_str(text).map_err(|error| ConfigError::Syntax(error.message().to_owned()))
    }
}

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secrets(…)")
    }
}
