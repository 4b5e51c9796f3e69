//! A member's work in a major upgrade: its checks and rehearsal, the conversion of its data, and the change of version.

mod aftercare;
mod archive;
pub mod change;
pub mod cli;
mod concerns;
pub mod consumers;
pub mod convert;
mod job;
pub mod last_write;
mod layout;
pub mod link;
mod manifest;
mod member_files;
mod new_cluster;
mod pg_upgrade;
mod placement;
pub mod pooler_lookup;
mod processes;
pub mod records;
mod rehearsal;
mod relations;
mod server_options;
pub mod stage;
mod statistics;
#[cfg(test)]
mod tests;
pub mod transfer;
pub mod warm_up;
mod warnings;
