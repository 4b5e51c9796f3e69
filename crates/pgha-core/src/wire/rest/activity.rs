//! `GET /pgha/activity`: a sample of one member's sessions and statement statistics.

use serde::{Deserialize, Serialize};

use crate::wire::codec::document;

/// What a member's PostgreSQL is doing for its clients.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Activity {
    /// It is not in recovery.
    pub is_primary: bool,
    /// Client backends, including idle ones and pgha's own.
    pub connections: u32,
    /// Their limit.
    pub max_connections: u32,
    /// Those that are not idle, and all that wait for a lock or block another. The oldest transaction comes first.
    pub sessions: Vec<Session>,
    /// The totals of `pg_stat_statements`, the longest time first.
    pub statements: Vec<Statement>,
    /// What the sample lacks, and why.
    pub warnings: Vec<String>,
}

document!(Activity, "the body of /pgha/activity", "a JSON object with `sessions` and `statements`");

/// A row of `pg_stat_activity`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default)]
pub struct Session {
    /// 0 stands for prepared transactions, as in `pg_blocking_pids`.
    pub pid: i32,
    /// Its role.
    pub user: Option<String>,
    /// Its database.
    pub database: Option<String>,
    /// Its `application_name`.
    pub application: String,
    /// `address:port`, unless it uses the Unix socket.
    pub client: Option<String>,
    /// The balancer whose pooler it comes through, if `client` is that pooler's client.
    pub pooler: Option<String>,
    /// Its `state`, or the `backend_type` of a process that has none.
    pub state: String,
    /// What an active session waits for, as `wait_event_type:wait_event`.
    pub wait: Option<String>,
    /// The age of its transaction.
    pub transaction_ms: Option<u64>,
    /// How long it has been in this state, which is the duration of an active query.
    pub state_ms: Option<u64>,
    /// The first [`Self::BLOCKERS`] sessions that keep it from getting a lock, in the order of the list.
    pub blocked_by: Vec<i32>,
    /// Its current or last query.
    pub query: String,
}

impl Session {
    /// At most this many blockers are named.
    pub const BLOCKERS: usize = 10;
}

/// An entry of `pg_stat_statements`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Statement {
    /// `queryid`, as text because it has 64 bits.
    pub id: String,
    /// The role that ran it.
    pub user: String,
    /// The database in which it ran.
    pub database: String,
    /// Completed executions.
    pub calls: u64,
    /// Their time.
    pub total_ms: f64,
    /// The rows that they retrieved or affected.
    pub rows: u64,
    /// The start of the normalized text.
    pub query: String,
}
