//! The postmaster process: its start, its log and its exit.

pub(crate) mod exit;
pub(crate) mod library;
pub(crate) mod log;
pub(crate) mod supervisor;
