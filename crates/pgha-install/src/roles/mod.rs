//! What runs on a host. Each role is a folder with a [`Descriptor`], which the rest of the installer reads.
//!
//! To add a role, create a module that implements [`Descriptor`] and list it in `registry.rs`.

pub(crate) mod access;
mod addresses;
pub(crate) mod adoption;
pub(crate) mod apt;
pub(crate) mod architecture;
pub(crate) mod base;
mod blueprint;
pub(crate) mod client_timeouts;
mod clients;
pub mod cluster_settings;
pub(crate) mod connection_strings;
pub mod descriptor;
mod desired_state;
pub(crate) mod haproxy;
pub(crate) mod holdings;
pub(crate) mod keepalived;
pub(crate) mod migration;
pub mod pairing;
pub(crate) mod pgbackrest;
pub(crate) mod pgbouncer;
pub(crate) mod postgres;
pub mod registry;
pub(crate) mod site;
mod steps;
pub mod template;
mod tested;
pub(crate) mod zookeeper;

pub(crate) use apt::lookup::source_query;
pub(crate) use apt::repository::PACKAGED_KEY as PACKAGED_REPOSITORY_KEY;
pub use base::sudoers::operator_commands;
pub use blueprint::{Blueprint, Claim, HostContext};
pub use descriptor::Descriptor;
pub use haproxy::HAPROXY_DEFAULTS;
pub(crate) use pgbackrest::numbers::numbered as numbered_repositories;
pub(crate) use pgbackrest::s3::needs_passphrase;
pub(crate) use pgbackrest::{only_copies, seed};
pub use pgbouncer::lookup::LookupChange;
pub use postgres::hba::warnings::access_warnings;
pub(crate) use postgres::installed::{member_has_moved, member_has_returned};
pub(crate) use postgres::installed_version::InstalledVersion;
pub(crate) use postgres::levels::planned as planned_parameters;
pub(crate) use postgres::libraries::omitted as omitted_libraries;
pub(crate) use postgres::restarts::compare_lease;
pub use postgres::restarts::{changes_timing, settings_awaiting_restart};
pub(crate) use postgres::upgrade_state;
pub use steps::{Phase, Step, StepBuilder};
pub use zookeeper::membership::planned_voters;
