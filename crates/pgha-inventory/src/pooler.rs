//! The optional connection pooler: section `[pooler]` as the operator writes it, and its validated form.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;

use super::spanned::Spanned;

/// Section `[pooler]`. Its presence installs PgBouncer on every host with the role `haproxy`.
#[derive(Debug, Clone, Default, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PoolerSection {
    /// Leads to the primary. Default: `6432`.
    pub port: Option<Spanned<u16>>,
    /// Leads to the standbys, or else the primary. Default: `6433`.
    pub read_port: Option<Spanned<u16>>,
    /// HAProxy's port on which agents drain the pooler. Default: `6434`.
    pub drain_port: Option<Spanned<u16>>,
    /// How long a switchover or restart waits for a transaction: 100 to 8000. Default: `3000`.
    pub drain_timeout_ms: Option<Spanned<u64>>,
    /// PgBouncer processes per port and balancer, up to 4. More than one needs PgBouncer 1.21. Default: `1`.
    pub processes: Option<Spanned<u32>>,
    /// Clients per process, up to 200000. Default: `10000`.
    pub max_client_conn: Option<Spanned<u32>>,
    /// Server connections per database and balancer behind `port`. Default: no limit.
    pub pool_size: Option<Spanned<u32>>,
    /// The same behind `read_port`. Default: no limit.
    pub read_pool_size: Option<Spanned<u32>>,
    /// A pool starts with its share of `max_connections` divided by this. Default: `2`.
    pub busy_roles: Option<Spanned<u32>>,
    /// The roles that may log in. Default: depends on PgBouncer's version.
    pub roles: Option<Spanned<Vec<String>>>,
    /// Allows several roles with a PgBouncer in which one can run SQL as another.
    #[serde(default)]
    pub roles_trust_each_other: bool,
    /// Databases with session pooling.
    pub session_databases: Option<Vec<Spanned<String>>>,
    /// Seconds until connections to an unreachable standby are closed, up to 60. Default: as on the direct port.
    pub lost_standby_timeout: Option<Spanned<u32>>,
    /// Further settings of `pgbouncer.ini`.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub parameters: BTreeMap<Spanned<String>, Spanned<toml::Value>>,
}

/// PgBouncer's ports and settings.
#[derive(Debug, Clone)]
pub struct Pooler {
    /// The pooled read-write port.
    pub port: u16,
    /// The pooled read-only port.
    pub read_port: u16,
    /// HAProxy's port for the agents that drain the pooler.
    pub drain_port: u16,
    /// How long a drain waits for a transaction, if the operator chose a time.
    pub drain_timeout: Option<Duration>,
    /// How long a login waits for a member, while a major upgrade needs more than the default.
    pub hold: Option<Duration>,
    /// The processes that share each port of a balancer.
    pub processes: u8,
    /// The limit of client connections of each process.
    pub max_client_conn: u32,
    /// Server connections per database behind `port`, if the operator chose a number.
    pub pool_size: Option<u32>,
    /// Server connections per database behind `read_port`, if the operator chose a number.
    pub read_pool_size: Option<u32>,
    /// Number of pools among which a pooler's share of `max_connections` is divided, until the pools grow on demand.
    pub busy_roles: u32,
    /// The roles that may log in, if the operator has listed them.
    pub roles: Option<BTreeSet<String>>,
    /// Whether it is acceptable that one pooled role can run SQL as another.
    pub roles_trust_each_other: bool,
    /// Databases whose clients keep a server connection until they disconnect.
    pub session_databases: BTreeSet<String>,
    /// Seconds after which pooled connections to an unreachable standby are closed, if another member can serve.
    pub lost_standby_timeout: Option<u32>,
    /// Settings of `pgbouncer.ini` that the operator chose.
    pub parameters: BTreeMap<String, String>,
}
