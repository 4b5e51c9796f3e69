//! The request and response bodies of the REST API.
//!
//! `GET /patroni` is [`PatroniStatus`], `GET /cluster` is [`ClusterView`], `GET /pgha` is [`PghaStatus`],
//! `GET /pgha/discarded` is [`DiscardedList`], `GET /history` is [`History`](super::History), `GET /config` is
//! [`ClusterConfig`](super::ClusterConfig)'s document.

/// A header of the answer to a change of settings: what the one who asked should know although it was done. There may be
/// several.
pub const REMARK_HEADER: &str = "pgha-remark";

mod activity;
mod adoption;
mod backup_request;
mod backups;
mod cluster;
mod discarded;
mod drain_refusal;
mod ensemble;
mod pgha;
mod pooler;
mod request;
mod restore_point;
mod site;
mod source;
mod status;
mod unlogged;
mod vitals;

pub use activity::{Activity, Session, Statement};
pub use adoption::{HoldBody, source_server_name};
pub use backup_request::{
    BackupAttempt, BackupBody, BackupId, BackupRequest, BackupRequests, BackupState, BackupStatus,
};
pub use backups::{Backups, LastRestoreTest};
pub use cluster::{
    ClusterDocs, ClusterView, Lag, MemberView, Position, RefusedSwitchover, ScheduledSwitchover, ViewRole,
};
pub use discarded::{AnalysisState, Discarded, DiscardedList, DiscardedTransaction, Unanalyzed, UnanalyzedList};
pub use drain_refusal::{drain_refusal, find_drain_refusal};
pub use ensemble::{EnsembleView, ServerHealth, ServerView};
pub use pgha::{DisturbanceView, FindingView, PghaStatus, Takeover};
pub use pooler::ReconnectBody;
pub use request::{FailsafeBody, RestartBody, SwitchoverBody, WitnessBody};
pub use restore_point::RestorePoint;
pub use site::{SitePrimary, SiteReport, SiteStatus, StandbyLeader};
pub use source::SourceReport;
pub use status::{About, PatroniStatus, Replication, Xlog};
pub use unlogged::Unlogged;
pub use vitals::{BlockedView, DiskView, Forecast, HorizonView, Vitals, WraparoundView};
