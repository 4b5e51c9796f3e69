//! The stages that commands compose into a run.
//!
//! ```text
//!  connect ─► lock ─► gather ─► preflight ─► plan ─► confirm ─► apply and verify ─► finish
//!                       ▲                     └► --plan ends here        │
//!                       └────── another pass, if a change needs one ─────┘
//! ```
//!
//! A stage reports its own failures. Its `Err` is the outcome with which the run ends.

mod apply;
mod backups;
mod catalog;
mod confirm;
mod connect;
mod differences;
mod finish;
mod gather;
mod history;
mod hosts;
mod package_directory;
mod plan;
mod preflight;
mod requests;
mod sources;
mod versions;

pub(crate) use apply::{begin_apply, continue_apply};
pub(crate) use backups::{require_other_copies, single_copies};
pub(crate) use catalog::{add_catalog, read_catalog};
pub(crate) use confirm::Confirmation;
pub(crate) use connect::{connect, disconnect, lock};
pub(crate) use differences::list_differences;
pub(crate) use finish::{finish, finish_without_summary, next_steps};
pub(crate) use gather::{gather, gather_reachable, inspect};
pub(crate) use history::{outdated_inventory, require_current_databases};
pub(crate) use hosts::{Hosts, RunOptions};
pub(crate) use plan::{MAX_PASSES, plan, plan_maintenance, show_plan};
pub(crate) use preflight::{preflight, preflight_failures, probe_ports};
pub(crate) use requests::record_request;
pub(crate) use sources::query_sources;
pub(crate) use versions::{probe_versions, version_failures};
