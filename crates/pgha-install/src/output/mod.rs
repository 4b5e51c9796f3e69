//! What the installer prints: a stream of events, shown as progress bars, plain lines or JSON.

mod bars;
pub mod drill;
pub mod event;
pub(crate) mod json;
pub mod measurements;
mod plain;
mod rehearsal;
mod reporter;
pub mod restore;
mod sink;
pub mod site;
pub mod status;
mod summary;
pub mod workflow;

pub use reporter::Reporter;
