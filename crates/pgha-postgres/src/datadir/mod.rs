//! The files of the data directory, read and written without a running server.

pub mod abandoned_wal;
pub mod archive_status;
pub mod auto_conf;
mod backup_manifest;
pub mod common_wal;
pub mod control;
pub mod external;
pub mod history;
pub mod line;
pub mod lineage;
pub mod own_files;
pub mod own_timeline;
pub(crate) mod shared_state;
pub mod slots;
pub mod synchronous_push;
pub mod timeline_reservation;
pub mod wal_drops;
pub mod wal_end;
pub(crate) mod wal_reader;
