//! A member's work in a major upgrade: its checks and rehearsal, the conversion of its data, and the change of version.

mod aftercare;
mod archive;
pub(crate) mod change;
pub(crate) mod cli;
mod concerns;
pub(crate) mod consumers;
pub(crate) mod convert;
mod job;
mod last_write;
mod layout;
pub(crate) mod link;
mod manifest;
mod member_files;
mod new_cluster;
mod pg_upgrade;
mod placement;
pub(crate) mod pooler_lookup;
mod processes;
pub(crate) mod records;
mod rehearsal;
mod relations;
mod server_options;
mod stage;
pub(crate) mod state;
#[cfg(test)]
mod tests;
pub(crate) mod transfer;
pub(crate) mod warm_up;
