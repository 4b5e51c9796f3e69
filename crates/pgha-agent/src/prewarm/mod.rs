//! Keeps the primary's working set in the page cache of the standbys that may be promoted.
//!
//! The primary lists its shared buffers ([`hot_blocks`]). A standby widens the list to what its memory holds ([`plan`]), and
//! reads that ([`page_cache`]).

pub(crate) mod hot_blocks;
pub(crate) mod page_cache;
pub(crate) mod plan;
pub(crate) mod state;
