//! Section `[pooler]` of `agent.toml`: the poolers that are drained before a planned stop of PostgreSQL.

use std::ops::RangeInclusive;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::error::ConfigError;
use crate::types::address::split_host_port;
use crate::types::name::NodeName;

/// Section `[pooler]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pooler {
    /// How long a drain waits for a transaction.
    #[serde(default = "default_drain_timeout_ms")]
    pub drain_timeout_ms: u64,
    /// The hosts that run the pooler.
    pub balancers: Vec<PoolerHost>,
}

/// One of `[[pooler.balancers]]`. The addresses are `host:port`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PoolerHost {
    /// The host's name, for messages.
    pub name: NodeName,
    /// The pooler for writes.
    pub write: String,
    /// The pooler for reads.
    pub read: String,
    /// The load balancer's drain service.
    pub drain: String,
    /// The number of processes that share each pooler's port.
    #[serde(default = "default_processes")]
    pub processes: u8,
}

impl Pooler {
    /// The role with which agents log in to the admin console.
    pub const CONSOLE_USER: &'static str = "pgha_console";
    /// The role whose members may look up passwords for the pooler.
    pub const LOOKUP_ROLE: &'static str = "pgha_pooler";
    /// The schema of that lookup. `pg_dump` skips a name that starts with `pg_`, and the owner of a database cannot create it first.
    pub const LOOKUP_SCHEMA: &'static str = "pg_pgha";
    /// Its function, which takes a role's name as `text`.
    pub const LOOKUP_FUNCTION: &'static str = "pg_pgha.pooler_lookup";
    /// The entry of `[databases]` that records the configured `default_pool_size`, which agents adjust to the demand.
    pub const SIZE_ENTRY: &'static str = "pgha_pooler_size";
    /// The allowed `drain_timeout_ms`. New clients of the direct port wait during a drain, and fail after 10 s.
    pub const DRAIN_TIMEOUT_MS: RangeInclusive<u64> = 100..=8000;
    /// How long the load balancer holds a pooler's login while no member can take it, plus the failover delay.
    pub const HOLD: Duration = Duration::from_secs(60);
    /// `server_lifetime` of the pooler for writes, except during a drain.
    pub const WRITE_LIFETIME: Duration = Duration::from_secs(3600);
    /// The same for reads. It is short, because readers leave a stale standby only with their connection to it.
    pub const READ_LIFETIME: Duration = Duration::from_secs(10);

    /// `drain_timeout_ms`.
    pub fn drain_timeout(&self) -> Duration {
        Duration::from_millis(self.drain_timeout_ms)
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let wrong = |key, value, why| Err(ConfigError::Value { key, value, why });
        if !Self::DRAIN_TIMEOUT_MS.contains(&self.drain_timeout_ms) {
            let why = format!("must be from {} to {}", Self::DRAIN_TIMEOUT_MS.start(), Self::DRAIN_TIMEOUT_MS.end());
            return wrong("pooler.drain_timeout_ms", self.drain_timeout_ms.to_string(), why);
        }
        let mut addresses = self.balancers.iter().flat_map(|host| [&host.write, &host.read, &host.drain]);
        if let Some(address) = addresses.find(|address| split_host_port(address).is_none()) {
            let why = "expected host:port with a port from 1 to 65535".to_owned();
            return wrong("pooler.balancers", format!("{address:?}"), why);
        }
        Ok(())
    }
}

fn default_drain_timeout_ms() -> u64 {
    3000
}

fn default_processes() -> u8 {
    1
}
