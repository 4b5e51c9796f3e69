//! The local PostgreSQL: SQL connections, configuration files, the data directory and the server process.

pub(crate) mod client;
pub(crate) mod config;
pub(crate) mod datadir;
pub(crate) mod process;
