//! Extracts and classifies the error of a failed job or server from its output.
//!
//! The class determines the response. An unreachable source will return. Damaged or diverged data is rewound or cloned.
//! A problem of the host, such as a missing directory, would also break a clone, so the same job is retried until an
//! operator fixes it.

mod cause;
mod class;
mod exit;
mod message;
mod records;
#[cfg(test)]
mod tests;

pub use cause::Failure;
pub use class::{Class, classify};
pub use exit::{SILENT, from_program_output, from_server_log};
pub use message::{SlotError, WalReceiverError, archive_command_error, walreceiver_error};
pub use records::{csvlog_to_text, jsonlog_to_text};
