//! The inputs of a decision: what the agent observed in ZooKeeper, in PostgreSQL and on the host at one moment.
//!
//! The journal stores these types, so their serialized names must not change.

mod capacity;
mod cluster;
mod control_file;
mod data_dir;
mod disk;
mod ensemble;
mod errors;
mod freezer;
mod history;
mod job;
mod lineage;
mod logical_slots;
mod logins;
mod obstacles;
mod other_site;
#[cfg(test)]
mod other_site_tests;
mod peers;
mod postgres;
mod primary;
mod request;
mod settings;
mod slots;
mod snapshot;
mod standby;
mod upgrade;
mod watchdog;

pub use capacity::Capacity;
pub use cluster::{Cluster, Dcs, Leader, Member};
pub use control_file::{Control, ControlState};
pub use data_dir::DataDirHistory;
pub use disk::Disk;
pub use ensemble::Ensemble;
pub use errors::{Failing, LastExit, Refusal};
pub use freezer::Freezer;
pub use history::History;
pub use job::{CopyPromotion, EndedJob, JobKind, Outcome, RunningJob};
pub use lineage::Lineage;
pub use logins::{LoginCause, LoginFailure};
pub use obstacles::Obstacles;
pub use other_site::OtherSite;
pub use peers::{Contact, PeerAnswers, PeerPosition, Promise};
pub use postgres::{Postgres, Role, Running};
pub use primary::{Primary, Sender};
pub use request::Request;
pub use settings::{Expected, Origin, RunningSetting};
pub use slots::{Slot, Slots};
pub use snapshot::Observation;
pub use standby::{Attachment, Closed, STANDBY_MINIMUMS, Shortage, Standby};
pub use upgrade::{LocalUpgrade, UpgradeStage, WarmUp};
pub use watchdog::Watchdog;

pub use crate::postgres::synchronous_commit::SynchronousCommit;
pub use crate::wire::PermanentSlot;
