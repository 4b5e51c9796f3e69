//! Changes which of two sites has the primary. The agents make each change; the installer checks, requests and waits.
//!
//! `switchover`, `promotion`, `rejoin` and `summary` judge a `state` without I/O. `agents` reads it, and `run` polls it.

pub(crate) mod adoption;
mod agents;
mod balancers;
pub(crate) mod clients;
pub(crate) mod collations;
mod primary_only;
pub(crate) mod promotion;
pub(crate) mod rejoin;
mod run;
mod state;
mod summary;
pub(crate) mod switchover;
#[cfg(test)]
mod tests;

pub(crate) use agents::{Agents, SiteHosts};
pub(crate) use primary_only::require_primary_site;
pub(crate) use run::SiteRun;
pub(crate) use state::{Course, Sites};
pub(crate) use summary::summarize;
