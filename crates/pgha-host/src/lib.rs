//! What the agent and the guard share: the lease file and its clock, the postmaster process, the location and version of
//! the data directory, and process setup.

pub mod activity;
pub mod cgroup;
pub mod clock;
pub mod data_dir;
pub mod fence_record;
pub mod files;
pub mod heartbeat;
pub mod lease_file;
mod log_writer;
pub mod parameters;
pub mod postmaster;
pub mod priority;
mod procfs;
pub mod program;
pub mod recovery;
pub mod threads;
pub mod upgrade_state;
pub mod version;
