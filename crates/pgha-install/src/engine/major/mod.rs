//! The installer's part of a major upgrade: everything before and after the outage, which the agents run alone.

mod agents;
pub(crate) mod backups;
pub(crate) mod checks;
mod command;
pub(crate) mod configure;
pub(crate) mod course;
pub(crate) mod phases;
mod refusal;
pub(crate) mod rehearsal;
pub(crate) mod selection;
pub(crate) mod staging;
#[cfg(test)]
mod tests;

pub(crate) use agents::{Agents, members, primary};
