//! The state machine of a cluster member: the order of its steps, and its reads and writes in ZooKeeper.
//!
//! It uses no I/O or clock. Two drivers run it: the agent and the simulator.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`member`] | the state machine, and its protocol with a driver |
//! | [`deadlines`] | the timeouts within an iteration |
//! | [`snapshot`], [`decode`] | the raw znodes, and their parsing |
//! | [`transaction`] | a ZooKeeper write as a value |
//! | `write`, [`leadership`], [`records`], `restore` | the transactions for the leader lock and the cluster state |
//! | [`site`], `site_report` | the transactions of a cluster with two sites, and the report for the other site |
//! | [`request_write`] | how an operator's write is repeated |
//! | [`announcement`] | the member's own znode |
//! | [`acknowledgement`] | how an acknowledged write extends the lease |
//! | [`service`] | whether clients may be routed here for writes |
//! | [`schedule`] | scheduled restarts |
//! | [`promise`], [`candidacy`] | failsafe promises, and when they may be given |
//! | [`journal`] | the record of iterations, for replay |

#![forbid(unsafe_code)]

pub mod acknowledgement;
pub mod announcement;
pub mod candidacy;
pub mod deadlines;
pub mod decode;
#[cfg(test)]
mod decode_site_tests;
pub mod journal;
pub mod leadership;
pub mod member;
pub mod promise;
pub mod records;
pub mod request_write;
mod restore;
pub mod schedule;
pub mod service;
pub mod site;
mod site_report;
pub mod snapshot;
mod text;
pub mod transaction;
pub mod upgrade;
mod write;
