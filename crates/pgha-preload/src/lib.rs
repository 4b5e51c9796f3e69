//! The library that the agent preloads into PostgreSQL, so that no client learns of what a failover can discard, the server
//! log has DDL but no data, a new database is closed to `PUBLIC`, a server that is closed to clients runs no background workers,
//! the SQL of a clone cannot use the network, a pooled client inherits no session state, and a promoted server reuses no OID.
//!
//! Its source is in `server/`, and has no dependencies except the two modules below, which the agent and the simulator share with it.
//! It is loaded with `LD_PRELOAD`, not `shared_preload_libraries`: the data directory never names it, so every copy of the data
//! starts without it, and no setting can remove it.

pub mod answer;
pub mod environment;

/// The compiled library. It works with every supported PostgreSQL version.
pub const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/libpgha.so"));
