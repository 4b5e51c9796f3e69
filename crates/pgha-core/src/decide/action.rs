//! The actions that a decision can order. Each carries its own precondition, so performing it late does no harm.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::types::lsn::{Lsn, Timeline};
use crate::types::name::{Epoch, NodeName, SlotName, SystemId};
use crate::types::time::Instant;
use crate::wire::{FinalCheckpoint, RestoreRecord, SyncRecord, UpgradeRecord};
use crate::{observation::PermanentSlot, types::upstream::Upstream};
use crate::{restore::CopyId, wire::SiteRecord};

/// A lease that was not renewed in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiredLease {
    /// Its `leader` znode still exists, and must be deleted.
    pub held: bool,
    /// The version that `status` must still have. `None`: it must not exist, and is created.
    pub renewal: Option<i32>,
    /// The version that `sync` must still have, if it exists: the leader may have changed its synchronous standbys
    /// since.
    #[serde(default)]
    pub record: Option<i32>,
}

/// A write to ZooKeeper. It is atomic, and succeeds only if the znodes are still as the decision saw them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Write {
    /// Creates `leader` and increments the epoch in one transaction, if `pgha/epoch` still has this version. If another
    /// member holds `leader` and has not renewed its lease, the same transaction deletes that znode.
    TakeLeadership {
        /// Version of `pgha/epoch` that the decision saw; `None` creates it.
        version: Option<i32>,
        /// The new epoch.
        epoch: Epoch,
        /// Create `initialize` as well: the cluster does not exist yet.
        initialize: bool,
        /// The previous leader did not release the lock. Its lease has expired if this is still its latest renewal.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lapsed: Option<ExpiredLease>,
        /// If `pgha/epoch` is created, its version must exceed this one, which it had before it was deleted.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        above: Option<i32>,
    },
    /// Replaces this member's `leader` znode, which may belong to a previous session, and increments the epoch in one
    /// transaction.
    ReownLeadership {
        /// Version of `pgha/epoch` that the decision saw; `None` creates it.
        version: Option<i32>,
        /// The new epoch.
        epoch: Epoch,
        /// See [`Self::TakeLeadership`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        above: Option<i32>,
    },
    /// Renew the lease: write `status`, if the epoch still has this version.
    Renew {
        /// Version of `pgha/epoch`.
        version: i32,
        /// The slots of members for which WAL is retained.
        retain: BTreeSet<SlotName>,
    },
    /// Delete `leader` and mark the epoch as released, if it still has this version.
    ReleaseLeadership {
        /// Version of `pgha/epoch`.
        version: i32,
    },
    /// Write `initialize`, and `config` if there is none, if the epoch still has this version.
    RecordCluster {
        /// Version of `pgha/epoch`.
        version: i32,
        /// Identity of the cluster.
        system_id: SystemId,
    },
    /// Write `sync`, if the epoch and the document still have these versions.
    WriteSync {
        /// Version of `pgha/epoch`.
        version: i32,
        /// Version of `sync` that the decision saw; `None` creates it.
        sync: Option<i32>,
        /// Its new content.
        record: SyncRecord,
    },
    /// Record that a promotion will begin this timeline, if the epoch still has this version.
    ReserveTimeline {
        /// Version of `pgha/epoch`.
        version: i32,
        /// The number.
        timeline: Timeline,
    },
    /// Write the members that may lead to `failsafe`, if the epoch and the document still have these versions.
    WriteFailsafe {
        /// Version of `pgha/epoch`.
        version: i32,
        /// Version of `failsafe` that the decision saw; `None` creates it.
        failsafe: Option<i32>,
        /// The members that may be promoted from now on. If it is empty, any member may.
        members: BTreeSet<NodeName>,
    },
    /// Bring `history` up to date from the timeline history of the local Postgres.
    WriteHistory {
        /// Version of `pgha/epoch`.
        version: i32,
    },
    /// Write `pgha/restore`, if it still has this version.
    UpdateRestore {
        /// Version of `pgha/restore` that the decision saw.
        restore: i32,
        /// Its new content.
        record: RestoreRecord,
        /// Reserve this timeline in the same transaction.
        reserve: Option<Timeline>,
    },
    /// Make the installed copy's timeline the cluster's, and mark the restore as done, if the epoch still has this version.
    CompleteRestore {
        /// Version of `pgha/epoch`.
        version: i32,
        /// The copy's timeline.
        timeline: Timeline,
    },
    /// Write `pgha/site`, if it is unchanged.
    WriteSite {
        /// Its new content.
        record: SiteRecord,
    },
    /// Write `pgha/site` with its token and release the leader lock, if neither has changed.
    DemoteSite {
        /// Version of `pgha/epoch`.
        version: i32,
        /// The new content of `pgha/site`.
        record: SiteRecord,
    },
    /// Write `pgha/site`, make no other member eligible and begin a lease, if the epoch still has this version.
    PromoteSite {
        /// Version of `pgha/epoch`.
        version: i32,
        /// The new content of `pgha/site`.
        record: SiteRecord,
        /// The other site may have used timeline IDs up to this one.
        reserved: Timeline,
    },
    /// Make the history of the source's primary the cluster's, if the epoch and `pgha/site` are unchanged.
    AdoptHistory {
        /// Version of `pgha/epoch`.
        version: i32,
    },
    /// Write `pgha/upgrade`, if it is unchanged.
    UpdateUpgrade {
        /// Its new content.
        record: Box<UpgradeRecord>,
    },
    /// Make the new major version the cluster's and release the leader lock, if the epoch and `pgha/upgrade` are unchanged.
    CommitUpgrade {
        /// Version of `pgha/epoch`.
        version: i32,
    },
    /// Make the old major version the cluster's again, on the same conditions.
    RevertUpgrade {
        /// Version of `pgha/epoch`.
        version: i32,
    },
    /// Empty `failover`.
    ClearFailover {
        /// Version of `pgha/epoch`.
        version: i32,
        /// Version of `failover` that the decision saw.
        failover: i32,
        /// Why the request is refused. This replaces the request, for callers that wait for the outcome.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        refused: Option<String>,
    },
}

/// One step of a decision. The driver performs them in order, stops at the first failure, and never retries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Ask these members for a failsafe promise. If all of them give it, the lease counts from the time of the request.
    RenewByPromise {
        /// The leadership.
        epoch: Epoch,
        /// Every other member that might lead.
        members: BTreeSet<NodeName>,
    },
    /// Ask these members for their WAL positions.
    AskPeers(BTreeSet<NodeName>),

    /// Kill Postgres at once: SIGQUIT, then SIGKILL. Fails unless no process of it is left.
    Fence,
    /// Freeze all processes of Postgres. If that fails, it is killed.
    Freeze,
    /// Let the guard thaw Postgres, which it does only while the lease is valid.
    Thaw,
    /// Tell the guard that Postgres no longer accepts writes.
    ForgetLease,
    /// `initdb`; as a job.
    Bootstrap,
    /// Create the roles that members need, or bring them up to date; as a job.
    Prepare,
    /// Start the postmaster; as a job.
    Start(StartAs),
    /// Stop the postmaster cleanly; as a job.
    Stop {
        /// Write a checkpoint first, while serving, so that the stop is short.
        checkpoint: bool,
        /// Whether transactions through a pooler may finish first.
        #[serde(default)]
        drain: Drain,
    },
    /// Promote; as a job.
    Promote {
        /// The leadership under which it happens.
        epoch: Epoch,
        /// It must not start after this instant.
        not_after: Instant,
        /// The new timeline. Lower IDs are marked as used.
        timeline: Timeline,
    },
    /// Change or clear the upstream; a reload.
    Follow(Option<Upstream>),
    /// Stream from another standby, which has no slot for this member; a reload.
    FetchWal(NodeName),
    /// Do not fetch from the archive for a few seconds, because a promotion waits for each fetch.
    LeaveArchive,
    /// Terminate the client sessions on a standby that may block its replay.
    EndConflict,
    /// Set `synchronous_standby_names`; a reload.
    SetSyncNames(String),
    /// Create the physical slots that members will stream through.
    CreateSlots(BTreeSet<SlotName>),
    /// Create and drop a temporary slot like each of these, to learn that it can be created now; in the background.
    TryLogicalSlots(BTreeMap<SlotName, PermanentSlot>),
    /// Create permanent logical slots, each in its database with its plugin; in the background.
    CreateLogicalSlots(BTreeMap<SlotName, PermanentSlot>),
    /// Create placeholders for these logical slots. On a standby they replace its copies. A failure does not stop a promotion.
    CreatePlaceholders(BTreeSet<SlotName>),
    /// Advance a standby's slots to the leader's positions; in the background.
    AdvanceSlots(BTreeMap<SlotName, Lsn>),
    /// Copy these logical slots from this primary, while Postgres is stopped; as a job, which leaves it stopped.
    CopySlots(Upstream, BTreeSet<SlotName>),
    /// Set `sync_replication_slots` on a standby; a reload.
    SetSlotSync(bool),
    /// Set `synchronized_standby_slots` on the primary; a reload.
    SetAwaitedSlots(BTreeSet<SlotName>),
    /// Drop these slots: an unused slot retains WAL forever.
    DropSlots(BTreeSet<SlotName>),
    /// Write a checkpoint so that `pg_rewind` on others sees the new timeline; in the background.
    Checkpoint,
    /// `pg_rewind` against this primary; as a job.
    Rewind(Upstream),
    /// Clone from this server; as a job.
    Clone(Upstream),
    /// Promote this restored copy to this timeline, out of reach of clients, and shut it down; in the background.
    PromoteCopy(CopyId, Timeline),
    /// Replace the data directory with the promoted copy; as a job.
    InstallCopy {
        /// The copy's timeline.
        timeline: Timeline,
        /// The cluster's timeline until now.
        replaced: Timeline,
    },
    /// Stop the primary cleanly; as a job, which fails unless the archive and the logical consumers have all of its WAL.
    StopForUpgrade {
        /// As for [`Self::Stop`].
        drain: Drain,
    },
    /// Run `pg_upgrade --link`; as a job from the stage `staged` to `converted`.
    Convert(FinalCheckpoint),
    /// Link the files that this primary has linked, and fetch the others; as a job from `staged` to `converted`.
    Link(NodeName, FinalCheckpoint),
    /// Remove the new data directory and make the old one usable; as a job back to `staged`.
    UndoConversion,
    /// Change to the converted data directory; as a job to `closed`, after which the agent restarts.
    SwitchVersion,
    /// Change to the other version without data; as a job to `open` or back to `staged`, after which the agent restarts.
    AbandonVersion,
    /// Create the logical slots and the first planner statistics on the new primary; in the background.
    WarmUp,
    /// Change from `closed` to `open`; a reload.
    AdmitClients,
    /// Remove the data directory that a clone has replaced.
    RemoveOldData,
    /// Cancel the running job. It starts nothing new; the next observation shows whether it has ended.
    CancelJob,
    /// End the running stop for this reason, unless it has signaled PostgreSQL.
    CallOffStop(String),

    /// Arm the kernel watchdog.
    ArmWatchdog,
    /// Disarm it.
    DisarmWatchdog,
    /// Exit: the shutdown is complete.
    Exit,

    /// Write to ZooKeeper.
    #[serde(untagged)]
    Write(Write),
}

/// How a stop treats the transactions that run through a pooler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Drain {
    /// It does not wait for them: there is no pooler, or the stop is urgent.
    #[default]
    Skip,
    /// It waits for them. If one outlasts the drain timeout, the stop is canceled and Postgres continues to serve.
    Required,
    /// It waits for them until the drain timeout, and then interrupts the remaining ones.
    BestEffort,
}

/// The role in which Postgres starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StartAs {
    /// As the primary it was, on the same timeline.
    Primary {
        /// The leadership under which it happens.
        epoch: Epoch,
        /// It must not start after this instant.
        not_after: Instant,
    },
    /// As a standby, with this upstream or none.
    Standby(Option<Upstream>),
}
