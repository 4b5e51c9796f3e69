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
pub use class::{Class, of_words};
pub use exit::{SILENT, of_end, of_run};
pub use message::{WalReceiverError, of_archive_command, of_walreceiver};
pub use records::{of_csv, of_json};
