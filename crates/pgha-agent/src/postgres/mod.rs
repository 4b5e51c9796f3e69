//! The local Postgres: its files, its words, its end; its process is in `pgha_host::postmaster`.

pub(crate) mod client;
pub(crate) mod config;
pub(crate) mod datadir;
pub(crate) mod process;
