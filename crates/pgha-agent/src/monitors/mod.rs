//! Background checks. Each runs beside the HA loop, never blocks it, and contributes findings or a part of the
//! observation. [`registry`] lists them.

pub(crate) mod archive_backlog;
pub(crate) mod archive_conflicts;
pub(crate) mod archive_end;
pub(crate) mod archive_timeout;
mod backup_restartpoint;
pub(crate) mod backups;
pub(crate) mod databases;
pub(crate) mod disk;
pub(crate) mod disturbances;
mod failovers;
pub(crate) mod logins;
mod pooler_defaults;
mod pooler_sizes;
mod poolers;
mod ports;
mod prewarm;
pub(crate) mod readiness;
pub(crate) mod registry;
pub(crate) mod replication;
pub(crate) mod restore_tests;
pub(crate) mod slot_consumers;
mod slot_sync;
mod standby_site;
pub(crate) mod stray_timelines;
mod workload;
pub(crate) mod writable_paths;
pub(crate) mod zookeeper_leader;
