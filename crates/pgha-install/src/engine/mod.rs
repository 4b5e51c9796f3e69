//! Plans a change, rolls it out between health gates, and verifies the result.

pub(crate) mod apply;
pub(crate) mod behavior;
pub(crate) mod command;
pub(crate) mod control;
pub(crate) mod databases;
pub(crate) mod gates;
pub(crate) mod interrupt;
pub(crate) mod leave;
pub(crate) mod maintenance;
pub(crate) mod measurements;
pub(crate) mod outcome;
pub(crate) mod passwords;
pub mod plan;
pub(crate) mod pooler_lookup;
mod probe;
pub(crate) mod reconfigure;
pub(crate) mod removal;
pub(crate) mod restore_command;
pub mod rollout;
pub(crate) mod site;
pub(crate) mod sql_objects;
pub(crate) mod stages;
pub(crate) mod unlogged;
pub(crate) mod verify;
pub(crate) mod workflow;
