//! `hooks.toml`: the commands that `pgha-hooks.service` runs when the state of its member changes.
//!
//! It is apart from `agent.toml`, so that a change of a hook restarts neither the agent nor PostgreSQL.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::error::ConfigError;
use crate::types::time::Millis;

/// The whole file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hooks {
    /// A hook that runs longer is killed.
    pub timeout: Millis,
    /// The role that hooks get on a primary.
    pub primary_role: PrimaryRole,
    /// The program of each action, followed by its own arguments.
    pub commands: BTreeMap<HookAction, Vec<String>>,
}

impl Hooks {
    /// Parses the file.
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        let hooks: Self = toml::from_str(text).map_err(|error| ConfigError::Syntax(error.message().to_owned()))?;
        match hooks.commands.iter().find(|(_, words)| words.is_empty()) {
            Some((action, _)) => Err(ConfigError::Syntax(format!("commands.{action} names no program"))),
            None => Ok(hooks),
        }
    }
}

/// Patroni's name for the role of a primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PrimaryRole {
    /// Since Patroni 4.
    #[default]
    Primary,
    /// Before Patroni 4.
    Master,
}

/// The events of Patroni's callbacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum HookAction {
    /// PostgreSQL serves, for the first time or in its previous role.
    #[serde(rename = "on_start")]
    Start,
    /// PostgreSQL has exited.
    #[serde(rename = "on_stop")]
    Stop,
    /// PostgreSQL serves in the same role after a restart.
    #[serde(rename = "on_restart")]
    Restart,
    /// PostgreSQL was told to reload its configuration.
    #[serde(rename = "on_reload")]
    Reload,
    /// The member has another role.
    #[serde(rename = "on_role_change")]
    RoleChange,
}

impl HookAction {
    /// Every action.
    pub const ALL: [Self; 5] = [Self::Start, Self::Stop, Self::Restart, Self::Reload, Self::RoleChange];

    /// Its key, and the first argument that a hook gets.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Start => "on_start",
            Self::Stop => "on_stop",
            Self::Restart => "on_restart",
            Self::Reload => "on_reload",
            Self::RoleChange => "on_role_change",
        }
    }
}

impl fmt::Display for HookAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
