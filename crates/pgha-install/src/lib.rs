//! Installs and maintains a highly available PostgreSQL cluster on plain hosts, over SSH.
//!
//! Each module imports only those below it:
//!
//! ```text
//!  cli          the verbs and the flags that they share, prompts, Ctrl-C, exit codes
//!  operations   one folder or file per operation: its arguments, its pure plan and its steps
//!  engine       what several operations share: stages, plans, rollouts, health gates, workflows
//!  preflight    checks that can refuse a run
//!  roles        what each role needs on a host
//!  resource     files, packages and units: desired state, difference, operation
//!  host         facts, manifest, run log, remote execution
//!  credentials  passwords and certificates
//!  output       events, as text, progress bars or JSON
//!  gitignore    keeps passwords and keys out of git
//! ```
//!
//! Code that one operation needs is in that operation's folder, and moves to `engine` when a second one needs it. An
//! operation imports another only to run or to report a part of it. Two things stay below even if one operation uses them:
//! what a role needs on a host, and the events, which are one released format. `tests/local/architecture.rs` lists the
//! imports between operations.

#![forbid(unsafe_code)]

pub mod cli;
pub mod credentials;
pub mod engine;
mod gitignore;
pub mod host;
mod operations;
pub mod output;
pub mod preflight;
pub mod resource;
pub mod roles;
