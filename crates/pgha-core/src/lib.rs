//! The rules of pgha: types, documents and decisions. No I/O, no clock, no async.
//!
//! | module | what it is |
//! |---|---|
//! | [`decide`] | the HA policy: [`observation::Observation`] in, [`decide::Decision`] out |
//! | [`observation`], [`action`], [`reason`] | the words it is written in |
//! | [`failure`] | why a slow action failed, and of which kind that is |
//! | [`finding`] | what an operator should know beside the reason of a decision |
//! | [`consumers`] | logical consumers that a failover left ahead of the cluster |
//! | [`lease`], [`timing`], [`time`] | how long a primary may serve |
//! | [`supervision`] | when an agent that stands still is replaced |
//! | [`sync`] | synchronous standbys, one safe step at a time |
//! | [`overrides`] | settings that run otherwise than pgha wrote them, and what that cost |
//! | [`rejoin_method`] | start, rewind or copy |
//! | [`wire`] | documents in ZooKeeper and bodies of REST calls, as Patroni writes them |
//! | [`waldump`] | what was committed in a stretch of WAL |
//! | [`config`] | `agent.toml`, shared by the installer that writes it and the agent that reads it |
//! | [`parameters`] | what Postgres takes in `postgresql.conf`, and what it refuses |
//! | [`hba`] | lines of `pg_hba.conf` that Postgres would refuse |
//! | [`suggestion`] | the name that somebody most likely meant |
//! | [`name`], [`lsn`] | names, WAL positions, timelines |

#![forbid(unsafe_code)]

pub mod config;
pub mod decide;
pub mod diagnostics;
pub mod lease;
pub mod observation;
pub mod postgres;
pub mod sync;
pub mod types;
pub mod wire;
