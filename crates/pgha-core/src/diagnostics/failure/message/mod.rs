//! Selects the error message to report from the output of PostgreSQL and its programs.

mod log_entry;
mod processes;
mod program;
mod server;

pub use processes::{SlotError, WalReceiverError, archive_command_error, walreceiver_error};
pub(super) use program::program_error;
pub(super) use server::{server_error, was_shut_down};
