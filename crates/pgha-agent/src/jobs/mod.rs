//! Jobs: slow actions, such as a start, promotion, rewind or clone, that run beside the HA loop on a thread of their
//! own.
//!
//! The loop can cancel a job at any time and does not wait for it, because its thread may be blocked on a disk. Two
//! mechanisms keep a canceled job from doing harm later. Blocking I/O runs in a
//! [`step`](pgha_postgres::system::cancellation::step), after which a canceled job ends. And starting PostgreSQL or making it
//! writable needs the job's [`Permit`], which the cancellation revokes.

pub(crate) mod bootstrap;
pub(crate) mod clone;
mod consumers;
pub(crate) mod copy_slots;
pub(crate) mod copy_snapshots;
pub(crate) mod error;
mod foreign_config;
pub(crate) mod install_copy;
mod job;
mod lent_stream;
mod permit;
mod progress;
pub(crate) mod promote;
mod promotion_record;
pub(crate) mod repository_clone;
pub(crate) mod rewind;
mod rewind_relay;
mod roles;
mod run;
mod source;
mod source_version;
mod standbys;
pub(crate) mod start;
pub(crate) mod stop;
pub(crate) mod stop_for_upgrade;
mod stuck_backends;
mod surplus_wal;
mod unreplayed_wal;
mod writable;

pub(crate) use bootstrap::bootstrap;
pub(crate) use clone::{Replaced, clone};
pub(crate) use copy_slots::copy_slots;
pub(crate) use copy_snapshots::{Repair, copy_snapshots};
pub(crate) use error::JobError;
pub(crate) use install_copy::install_copy;
pub(crate) use job::Job;
pub(crate) use permit::Permit;
pub(crate) use promote::{Promotion, promote};
pub(crate) use promotion_record::record_promotion;
pub(crate) use rewind::rewind;
pub(crate) use roles::prepare;
pub(crate) use standbys::Standbys;
pub(crate) use start::{Mode, start};
pub(crate) use stop::{LastWal, Stop, stop};
pub(crate) use stop_for_upgrade::stop_for_upgrade;
