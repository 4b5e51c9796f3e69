//! A deterministic simulator: runs pgha's real decision logic against models of ZooKeeper, PostgreSQL and the network,
//! in virtual time and with injected faults.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`scenario`], [`mistake`] | turn a seed into a cluster and a schedule of faults and operator errors |
//! | [`model`] | the data of ZooKeeper, PostgreSQL, WAL and the network |
//! | [`world`], [`event`], [`time`] | the events that change those models, in virtual time |
//! | [`driver`] | the simulated agent |
//! | [`oracle`], [`invariant`], [`violation`] | what clients were told, and what must hold |
//! | [`mutant`] | deliberate bugs that the invariants must detect |
//! | [`history`], [`shrink`], [`reach`] | run histories, reduce failing ones, and measure coverage |
//! | [`replay`] | re-evaluates the journals of real agents |

#![forbid(unsafe_code)]

pub mod driver;
pub mod event;
pub mod history;
pub mod invariant;
#[doc(hidden)]
pub mod journal;
pub mod mistake;
pub mod model;
pub mod mutant;
pub mod oracle;
pub mod reach;
pub mod replay;
pub mod scenario;
pub mod shrink;
mod site_mutants;
pub mod time;
mod upgrade_mutants;
pub mod violation;
pub mod world;
mod write;
