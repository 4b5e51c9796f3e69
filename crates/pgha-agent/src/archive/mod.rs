//! The WAL archive: its two kinds, fetching from it, and gaps in it.

pub(crate) mod after_promotion;
pub(crate) mod directory;
pub(crate) mod fetch;
pub(crate) mod gap;
pub(crate) mod pgbackrest;
