//! From bare hosts to a highly available PostgreSQL cluster, over SSH.
//!
//! ```text
//!  inventory.toml ──► inventory ──► cluster ─┐
//!  secrets, pki, programs ───────────────────┼──► role ──► resource ──► plan ──► rollout ──► apply ──► gate, verify
//!  hosts ──► ssh ──► facts ──► preflight ────┘               │                                  │
//!                                                        operation ──────────────────────────► script ──► remote ──► ssh ──► hosts
//! ```

#![forbid(unsafe_code)]

mod atomic_file;
pub mod commands;
pub mod credentials;
pub mod engine;
pub mod host;
pub mod inventory;
pub mod output;
pub mod preflight;
pub mod resource;
pub mod roles;
pub mod ssh;
