//! The role `haproxy`: a load balancer that routes writes to the primary and reads to the standbys.

mod clients;
mod config;
mod defaults;
mod descriptor;
pub(super) mod installed;
pub(crate) mod names;
mod pooled;
mod reach;
mod resources;

pub(crate) use config::has_stats_tls;
pub use defaults::HAPROXY_DEFAULTS;
pub(super) use descriptor::Haproxy;
