//! pgha's library for the PostgreSQL server. See `src/lib.rs` for how it is loaded.
//!
//! A PostgreSQL process has one thread, so the statics are its private state; they are atomic for the signal handlers' sake.
//! PostgreSQL raises errors with `longjmp`, so nothing here holds a lock or a value with a destructor while it calls the server.

#![expect(unreachable_pub, reason = "the shared modules are public in the crate that owns them")]

#[path = "../src/answer.rs"]
mod answer;
#[path = "../src/environment.rs"]
#[expect(dead_code, reason = "some names are only for the agent and the installer")]
mod environment;

mod client;
mod commit;
mod ddl;
mod hooks;
mod log;
mod network;
mod new_database;
mod oids;
mod output;
mod phase;
mod pooled;
mod postgres;
mod replication;
mod shared;
mod slot;
mod sql;
mod wait;
mod workers;

postgres::on_load!(hooks::Library);
