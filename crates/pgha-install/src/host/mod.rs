//! One host: its facts, manifest and run log, and the execution of operations on it.

pub(crate) mod access;
pub(crate) mod agent;
pub(crate) mod agents;
pub(crate) mod applied;
pub(crate) mod apt;
pub mod binaries;
pub mod catalog;
pub mod content;
pub mod ensemble;
pub mod facts;
pub(crate) mod files;
pub mod firewall;
pub(crate) mod force;
pub(crate) mod hint;
pub(crate) mod lock;
pub(crate) mod login;
pub(crate) mod lost_hosts;
pub mod manifest;
pub mod operation;
pub(crate) mod poll;
pub(crate) mod progress;
pub(crate) mod reboot;
pub(crate) mod remote;
pub(crate) mod replay;
pub(crate) mod run_log;
pub(crate) mod runner;
pub(crate) mod sandbox;
pub mod script;
pub(crate) mod scripts;
pub(crate) mod shell;
pub(crate) mod source_ca;
pub(crate) mod sql;
mod task;
#[cfg(test)]
pub(crate) mod test_server;
mod upload;
pub(crate) mod zookeeper;
