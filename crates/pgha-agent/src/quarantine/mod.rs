//! The quarantine: WAL that this member wrote and the cluster does not have. It is saved before a rewind or a clone,
//! and then analyzed.
//!
//! Each divergence has a directory under `quarantine` in the state directory. It holds the segments, the fork point
//! (`parting.json`), and after the analysis `discarded.json`, which `GET /pgha/discarded` and `pghactl discarded` show.
//! At the size limit, old segments without a commit are deleted.

pub(crate) mod analysis;
pub(crate) mod divergence;
pub(crate) mod index;
pub(crate) mod layout;
mod listing;
pub(crate) mod old_data;
mod retention;
pub(crate) mod save;
mod table_names;
#[cfg(test)]
mod tests;
pub(crate) mod timelines;
mod waldump;
