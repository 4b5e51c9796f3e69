//! The high-availability policy: a pure function from an observation of the cluster to the agent's next actions.
//!
//! `rules.rs` tries the rules in this order, and the first that matches wins:
//!
//! ```text
//! update_memory ─► fencing ─► shutdown ─► zookeeper_outage ─► running_job ─► upgrade/ ─► restore/ ─┬─► leader/    this member has the leader lock
//!                                                                                                  ├─► standby_leader/  the same in a standby cluster
//!                                                                                                  ├─► standby/   another member has it
//!                                                                                                  └─► election/  it is free, or the leader has failed
//! ```

pub mod action;
pub mod archive_conflict;
mod candidacy;
mod drain;
mod early_failover;
mod election;
mod failover_slots;
mod failsafe;
mod fencing;
mod frozen;
mod identity;
pub mod job_timeout;
mod leader;
mod login_repair;
mod logins;
mod memory;
mod recent_maximum;
pub mod rejoin_method;
mod restore;
mod rules;
mod running_job;
pub mod scheduled_restart;
mod settings;
mod shutdown;
mod site;
mod slot_copies;
mod slot_placeholders;
mod slots;
mod stall;
mod standby;
mod standby_leader;
mod switchover_stop;
mod topology;
mod update_memory;
mod upgrade;
mod view;
pub mod wal_retention;
pub mod zookeeper_leader;
mod zookeeper_outage;

#[cfg(test)]
mod tests;

pub use candidacy::{can_lead, is_replay_behind};
pub use early_failover::failure_detector::FailureDetector;
pub use election::bootstrap::makes_cluster;
pub use election::evidence::Evidence;
pub use election::last_known_cluster::KnownCluster;
pub use election::memory::{Detachment, ElectionMemory, WalFetch};
pub use leader::failsafe_members::FailsafeMembers;
pub use leader::memory::LeaderMemory;
pub use memory::{Backoff, CheckpointOrder, DiskFault, Memory, PendingOperation, SlotCopying};
pub use recent_maximum::RecentMaximum;
pub use restore::memory::RestoreMemory;
pub use rules::{Decision, decide, decide_with};
pub use settings::{Adoption, Settings};
pub use site::memory::SiteMemory;
pub use slot_copies::{oldest_uncopied, usable_logical_slots};
pub use stall::Stall;
pub use standby::memory::StandbyMemory;
pub use standby_leader::promotion_obstacle;
pub use switchover_stop::SwitchoverStop;
pub(crate) use topology::streaming_from;
pub use upgrade::memory::UpgradeMemory;
pub use upgrade::version::{is_closed_for_upgrade, runs_other_version};
