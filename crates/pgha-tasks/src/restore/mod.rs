//! A restored copy of the cluster beside this member's data: to read it, to test the backups, or to become the primary.
//!
//! `pgha-agent restore prepare` plans it and records the request. A worker in its own systemd unit restores the backup,
//! replays WAL to the target, and keeps the copy paused there. The agent promotes and installs it when the cluster has
//! decided so.

mod backup;
pub mod cli;
pub mod clone;
pub(crate) mod cluster;
mod inspection;
pub mod install;
mod last_drop;
pub(crate) mod layout;
mod locks;
mod overshoot;
mod partial;
mod planning;
mod programs;
pub mod promotion;
pub mod removal;
mod replay;
pub(crate) mod server;
pub(crate) mod space;
pub mod standby;
pub mod store;
mod test_turn;
pub(crate) mod verification;
mod wal_tail;
mod worker;
