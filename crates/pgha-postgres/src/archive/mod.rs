//! The WAL archive: its two kinds, listing it, fetching from it, and gaps in it.

pub mod after_promotion;
pub mod backfill;
pub mod backup_lock;
pub mod directory;
pub mod fence;
pub mod fetch;
pub mod info;
pub mod listing;
pub mod lost_hosts;
pub mod marker;
mod options;
pub mod other_site;
pub mod padding;
pub mod pgbackrest;
pub mod s3;
pub mod site_state;
mod spool;
mod store;
pub mod timeline_marker;
pub mod usable;
