//! pgha's failover rules and data formats. This crate uses no I/O, clock or async code, so decisions can be simulated
//! and replayed.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`observation`] | the input of a decision: the state of ZooKeeper, PostgreSQL and the host |
//! | [`decide`] | the HA policy: from an [`observation::Observation`] to a [`decide::Decision`] |
//! | [`sync`] | the choice of synchronous standbys, changed one safe step at a time |
//! | [`lease`] | how long a primary may accept writes, and the timing profiles |
//! | [`diagnostics`] | what operators are told: reasons, findings and the causes of failures |
//! | [`config`] | `agent.toml`, which the installer writes and the agent reads |
//! | [`wire`] | the formats of znodes and REST bodies, compatible with Patroni's |
//! | [`postgres`] | PostgreSQL's own formats and limits: parameters, `pg_hba.conf`, `pg_waldump` |
//! | [`pgbackrest`] | pgBackRest's output: `info`, `repo-ls` and its log |
//! | [`restore`] | point-in-time recovery: targets, the recovery window, and the choice of backup and timeline |
//! | [`upgrade`] | a major upgrade's state on a member, and the result of its rehearsal |
//! | [`types`] | validated names, WAL positions and monotonic time |

#![forbid(unsafe_code)]

pub mod config;
pub mod decide;
pub mod diagnostics;
pub mod lease;
pub mod observation;
pub mod pgbackrest;
pub mod postgres;
pub mod restore;
pub mod sync;
pub mod types;
pub mod upgrade;
pub mod wire;
