//! One host: its facts, manifest and run log, and the execution of operations on it.

pub mod content;
pub mod ensemble;
pub mod facts;
pub(crate) mod hint;
pub mod manifest;
pub mod operation;
pub(crate) mod progress;
pub(crate) mod remote;
pub(crate) mod run_log;
pub mod script;
