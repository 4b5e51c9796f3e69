//! The role `archive`: pgBackRest repositories for WAL and backups, and a TLS server on its host and on every member.

mod backup_schedule;
mod config;
mod descriptor;
pub(crate) mod names;
mod preflight;
mod repository;
mod resources;
mod restore_units;
mod s3;
mod version_skew;

pub(super) use descriptor::Pgbackrest;
