//! The postmaster process: its start, its log and its exit.

pub mod environment;
pub mod exit;
pub mod library;
pub mod log;
pub mod scratch;
pub mod supervisor;
