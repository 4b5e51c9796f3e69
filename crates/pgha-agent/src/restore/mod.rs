//! A restored copy of the cluster beside this member's data: to read it, to test the backups, or to become the primary.
//!
//! `pgha-agent restore prepare` plans it and records the request. A worker in its own systemd unit restores the backup,
//! replays WAL to the target, and keeps the copy paused there. The agent promotes and installs it when the cluster has
//! decided so.

mod backup;
pub(crate) mod cli;
pub(crate) mod clone;
pub(crate) mod cluster;
mod inspection;
pub(crate) mod install;
pub(crate) mod layout;
mod locks;
mod overshoot;
mod planning;
mod programs;
pub(crate) mod promotion;
pub(crate) mod removal;
mod replay;
pub(crate) mod server;
pub(crate) mod space;
pub(crate) mod store;
mod test_turn;
pub(crate) mod verification;
mod wal_tail;
mod worker;
