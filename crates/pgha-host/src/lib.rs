//! What agent and guard share of a host: the lease file, the clock that it is written in, the postmaster's process, and where its
//! data directory is.

pub mod activity;
pub mod clock;
pub mod data_dir;
pub mod files;
pub mod heartbeat;
pub mod lease_file;
pub mod parameters;
pub mod postmaster;
pub mod program;
