//! The role `postgres`: a cluster member, with PostgreSQL, its agent, its guard and the kernel watchdog.

mod agent_config;
pub(super) mod authentication;
mod descriptor;
mod directories;
mod exporter;
mod files;
pub(crate) mod hba;
mod hooks;
mod in_place;
pub(super) mod installed;
pub(super) mod installed_version;
mod leaks;
pub(super) mod levels;
pub(super) mod libraries;
mod memory;
pub(crate) mod names;
mod notices;
mod packages;
mod parameters;
mod preflight;
pub(crate) mod restarts;
mod services;
pub(super) mod tls;
pub(crate) mod upgrade_state;
mod watchdog;

pub(super) use descriptor::Postgres;
pub(crate) use files::has_current_passwords;
