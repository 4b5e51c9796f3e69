//! The formats of znodes and REST bodies, which are compatible with Patroni's.
//!
//! | Module | Content |
//! |---|---|
//! | [`paths`] | the path of each znode |
//! | [`plain`] | the text znodes `leader` and `initialize` |
//! | [`member`], [`status`], [`sync`], [`failover`], [`history`], [`cluster_config`], [`failsafe`] | Patroni's JSON znodes |
//! | [`epoch`], [`timelines`], [`restore`], [`site`], [`upgrade`] | pgha's additional znodes |
//! | [`state`], [`tags`], [`iso_time`] | values that several documents share |
//! | [`merge`] | the merge behind `PATCH /config` |
//! | [`rest`] | bodies of the REST API |
//!
//! No `parse` panics: for any input it returns the document or a [`WireError`].

pub(crate) mod codec;
mod document;
mod error;

pub mod cluster_config;
pub mod epoch;
pub mod failover;
pub mod failsafe;
pub mod history;
pub mod iso_time;
pub mod member;
pub mod merge;
pub mod paths;
pub mod plain;
pub mod rest;
pub mod restore;
pub mod site;
pub mod state;
pub mod status;
pub mod sync;
pub mod tags;
pub mod timelines;
mod unreachable;
pub mod upgrade;

pub use cluster_config::{ClusterConfig, ClusterSettings, PermanentSlot, Refused, STRICT_BY_DEFAULT, SynchronousMode};
pub use document::Document;
pub use epoch::EpochRecord;
pub use error::WireError;
pub use failover::{FailoverRequest, Refusal};
pub use failsafe::FailsafeRecord;
pub use history::{History, HistoryLine};
pub use iso_time::{IsoTime, ParseIsoTimeError};
pub use member::{Member, ScheduledRestart, ValueChange};
pub use merge::merge_patch;
pub use paths::{Paths, Znode};
pub use plain::{Initialize, LeaderName};
pub use rest::{ClusterView, PatroniStatus, PghaStatus};
pub use restore::{RestoreBody, RestorePhase, RestoreRecord};
pub use site::{Generation, Mode, Parity, SiteAction, SiteRecord, SiteRequest, Token};
pub use state::{MemberRole, MemberState};
pub use status::Status;
pub use sync::SyncRecord;
pub use tags::MemberTags;
pub use timelines::Timelines;
pub use unreachable::Unreachable;
pub use upgrade::{FinalCheckpoint, FormerRecords, Identity, UpgradePhase, UpgradePlan, UpgradeRecord, UpgradeRequest};

#[cfg(test)]
mod site_tests;
#[cfg(test)]
mod tests;
