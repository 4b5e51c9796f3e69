//! Findings: problems that a member reports while it keeps working.
//!
//! A [`Reason`](crate::diagnostics::reason::Reason) explains what a member is doing. A finding reports what is wrong,
//! or would cause harm later, and lasts until the cause is fixed. Its fields stay constant while it lasts, so it is
//! logged once when it appears and once when it clears.
//!
//! `table.rs` defines the findings; `detect.rs` calls the checks, which have a file per topic.

mod capacity;
mod detect;
mod fitness;
mod join;
mod parameters;
mod replication;
mod slots;
mod table;
mod upgrade;
mod view;
mod zookeeper;

pub use detect::findings;
pub use table::{ENDANGER_RECOVERY, Finding, Place, STOP_APPLICATIONS};
