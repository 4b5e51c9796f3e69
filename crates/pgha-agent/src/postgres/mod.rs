//! The local Postgres: its files, its words, its end; its process is in `pgha_host::postmaster`.

pub(crate) mod archive_end;
pub(crate) mod archive_status;
mod auto_conf;
pub(crate) mod conf;
pub(crate) mod conflict;
pub(crate) mod control;
pub(crate) mod data_dir;
pub(crate) mod databases;
pub(crate) mod death;
mod door;
pub(crate) mod foreign_senders;
pub(crate) mod inquiry;
pub(crate) mod last_segment;
pub(crate) mod lineage;
mod locales;
pub(crate) mod log;
pub(crate) mod own_timeline;
pub(crate) mod query;
pub(crate) mod restore_gate;
mod row;
pub(crate) mod session;
pub(crate) mod slots;
pub(crate) mod stream;
pub(crate) mod supervisor;
pub(crate) mod timeline_reservation;
pub(crate) mod unlogged;
pub(crate) mod vet;
