//! What the installer asks of `pgha-agent task` on a host, and the answers. Both sides are always of the same build.

pub mod adopt;
pub mod behavior;
pub mod bundle;
pub mod drill;
mod envelope;
pub mod logs;
pub mod measure;

pub use envelope::{Failure, Request, SUBCOMMAND};
