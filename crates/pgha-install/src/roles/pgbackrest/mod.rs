//! The role `archive`: a pgBackRest repository for WAL and backups, and a TLS server on it and on every member.

mod backup_schedule;
mod config;
mod descriptor;
pub(super) mod minimum_version;
pub(crate) mod names;
mod preflight;
mod repository;
mod resources;
mod stanza_version;
mod version_skew;

pub(super) use descriptor::Pgbackrest;
