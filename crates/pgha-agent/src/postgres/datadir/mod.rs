//! The files of the data directory, read and written without a running server.

pub(crate) mod abandoned_wal;
pub(crate) mod archive_status;
mod backup_manifest;
pub(crate) mod control;
pub(crate) mod external;
pub(crate) mod history;
pub(crate) mod lineage;
pub(crate) mod own_files;
pub(crate) mod own_timeline;
pub(crate) mod shared_state;
pub(crate) mod slots;
pub(crate) mod state;
pub(crate) mod synchronous_push;
pub(crate) mod timeline_reservation;
pub(crate) mod wal_end;
pub(crate) mod wal_reader;
