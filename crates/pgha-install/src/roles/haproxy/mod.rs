//! The role `haproxy`: a load balancer that routes writes to the primary and reads to the standbys.

pub(super) mod clients;
mod config;
mod defaults;
mod descriptor;
pub(crate) mod names;
mod pooled;
mod program;
mod reach;
mod resources;

pub use defaults::HAPROXY_DEFAULTS;
pub(super) use descriptor::Haproxy;
