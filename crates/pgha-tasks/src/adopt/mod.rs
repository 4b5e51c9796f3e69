//! The host's side of an adoption: it surveys, stops, starts and promotes the servers of a source.
//!
//! Every action can be repeated after an interruption at any point. It waits on the host, because a round trip would prolong
//! the outage. Whatever touches the data directory, or runs a program of PostgreSQL, does so as `postgres`.

mod admit;
mod advance;
mod agent;
mod directory;
mod dispatch;
mod follow;
mod host;
mod manager;
mod originals;
pub(crate) mod patroni;
mod postgres;
mod promote;
mod psql;
mod restore;
mod shutdown;
mod slots;
mod start;
mod state;
pub(crate) mod survey;
#[cfg(test)]
mod tests;
mod units;

pub(crate) use dispatch::{change, inspect, is_detached};
pub(crate) use host::state_directory;
