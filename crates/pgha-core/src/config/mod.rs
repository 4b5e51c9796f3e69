//! `agent.toml`: a member's local configuration, which the installer writes and the agent reads.
//!
//! `schema.rs` has the top level, and each section has a file. Cluster-wide settings are in the `config` znode
//! ([`crate::wire::cluster_config`]); `[bootstrap]` holds their initial values.

mod archive;
mod bootstrap;
mod error;
mod hooks;
mod journal;
mod pooler;
mod postgres;
mod quarantine;
mod reload;
mod rest;
mod restore;
mod schema;
mod secrets;
mod site;
mod tags;
#[cfg(test)]
mod tests;
mod timing;
mod tls;
mod validate;
mod watchdog;
mod zookeeper;

pub use crate::types::address::{join_host_port, split_host_port};
pub use archive::Archive;
pub use bootstrap::{Bootstrap, DataOrigin};
pub use error::ConfigError;
pub use hooks::{HookAction, Hooks, PrimaryRole};
pub use journal::Journal;
pub use pooler::{Pooler, PoolerHost};
pub use postgres::{
    EXPORTER_PORT, EXPORTER_USER, Postgres, REPLICATION_USER, REWIND_FUNCTIONS, REWIND_USER, SLOT_SYNC_DEFAULTS,
    SUPERUSER, Supervisor,
};
pub use quarantine::Quarantine;
pub use reload::{Changes, Reloadable};
pub use rest::{Clear, Rest, VerifyClient};
pub use restore::Restore;
pub use schema::Config;
pub use secrets::Secrets;
pub use site::{Site, SslMode};
pub use tags::Tags;
pub use timing::TimingSection;
pub use tls::Tls;
pub use watchdog::{Watchdog, WatchdogMode};
pub use zookeeper::ZooKeeper;
