//! Applies a plan to the hosts.

mod context;
mod external_source;
mod health;
mod migration;
mod rolling_change;
pub(crate) mod sequence;
mod state;
mod steps;
mod virtual_ip;

pub(crate) use context::Run;
pub(crate) use health::{HEALTH_AFTER, HEALTH_BEFORE, SETTLE};
pub(crate) use migration::{forget_former_primary, stop_and_replace};
pub(crate) use state::store_state;
pub(crate) use steps::{apply_change, write_manifest_early};
pub(crate) use virtual_ip::{WithoutBackup, move_virtual_ip, virtual_ip_notice};
