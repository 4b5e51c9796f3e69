//! The local PostgreSQL: SQL connections, configuration files, the data directory and the server process.

pub(crate) mod client;
pub(crate) mod closed_standby;
pub(crate) mod config;
pub(crate) mod datadir;
pub(crate) mod process;
pub(crate) mod wal_sources;
