//! From bare hosts to a highly available PostgreSQL cluster, over SSH.
//!
//! ```text
//!  inventory.toml ──► inventory ──► cluster ─┐
//!  secrets, pki, programs ───────────────────┼──► role ──► resource ──► plan ──► rollout ──► apply ──► gate, verify
//!  hosts ──► ssh ──► facts ──► preflight ────┘               │                                  │
//!                                                        operation ──────────────────────────► script ──► remote ──► ssh ──► hosts
//! ```

#![forbid(unsafe_code)]

mod apply;
mod catch_up;
mod check;
pub mod cluster;
pub mod content;
mod databases;
mod defaults;
mod diff;
pub mod ensemble;
pub mod event;
pub mod facts;
pub mod figures;
mod gate;
mod hint;
pub mod history;
pub mod interrupt;
pub mod inventory;
mod leave;
pub mod legacy;
pub mod maintenance;
pub mod manifest;
mod network;
pub mod openssh;
pub mod operation;
pub mod outcome;
mod passwords;
pub mod pki;
pub mod plan;
pub mod preflight;
pub mod programs;
mod progress;
mod reconfigure;
mod remote;
mod removal;
pub mod render;
mod replace;
pub mod resource;
pub mod role;
mod rolling;
pub mod rollout;
pub mod run;
pub mod script;
pub mod secrets;
pub mod settings;
pub mod show;
pub mod ssh;
pub mod status;
mod survey;
mod unlogged;
mod verify;
