//! Mutants: deliberate bugs in the agent that the simulator must detect, to prove that its invariants work.
//!
//! A mutant changes what a decision sees, what it orders, or how the shell does it. Each names the rule that it breaks.

use std::collections::BTreeMap;
use std::sync::Arc;

use clap::ValueEnum;
use pgha_core::decide::action::{Action, Drain, StartAs, Write};
use pgha_core::decide::{Evidence, Memory};
use pgha_core::diagnostics::failure::Class;
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::{
    Attachment, Contact, Dcs, Freezer, JobKind, Observation, Outcome, Postgres, Primary, Role, SynchronousCommit,
};
use pgha_core::sync::UnfitStandbys;
use pgha_core::sync::{StandbyNames, SyncMethod};
use pgha_core::types::lsn::Lsn;
use pgha_core::types::name::SlotName;
use pgha_core::types::time::Millis;
use pgha_core::wire::{ClusterSettings, Initialize, RestorePhase, Status, SynchronousMode, Znode};
use pgha_member::member::Turn;
use pgha_member::transaction::{Step, Transaction};

use crate::model::pooler::LONGEST_DRAIN;
use crate::model::zookeeper::Damage;
use crate::scenario::{
    CLOSED_SEEDS, DELAY_SEEDS, DISTURBANCE_SEEDS, Edit, FITNESS_SEEDS, Fault, Focus, HANDOVER_SEEDS, LEADER, Moment,
    POOLER_SEEDS, Planned, RESTORE_SEEDS, SEPARATION_SEEDS, Scenario, ZONE_SEEDS,
};
use crate::{
    mistake::Mistake,
    scenario::{ADOPTION_SEEDS, SITE_SEEDS, Sites, UPGRADE_SEEDS},
};

/// What is wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Mutant {
    /// No guard process; agents believe that there is one.
    NoGuard,
    /// Neither agent nor guard kills Postgres when its lease is over.
    NoFence,
    /// Leader writes do not check the epoch.
    SkipEpochCheck,
    /// A read renews the lease.
    RenewOnRead,
    /// The lease counts from the newest renewal.
    CountNewestRenewal,
    /// The lease counts from the answer.
    CountFromAnswer,
    /// A promotion begun in time is carried out late.
    IgnoreNotAfter,
    /// A candidate does not ask the others how far they are.
    IgnorePeers,
    /// Anybody may lead in synchronous mode.
    IgnoreSyncRecord,
    /// A promotion leaves the standbys of the old primary on record.
    KeepSyncAtPromotion,
    /// A standby is recorded before Postgres waits for it.
    RecordSyncEarly,
    /// Postgres stops waiting before a standby is struck off.
    RemoveSyncLate,
    /// A standby follows the newest timeline in the archive, whoever began it.
    FollowStrayTimeline,
    /// Agents do not search the archive for stray timelines.
    ReuseStrayTimeline,
    /// Without its record, the current timeline ID is assumed to follow its parent's.
    GuessTimeline,
    /// Diverged data is started as if nothing were.
    StartDiverged,
    /// Timelines are not reserved, and twins not recognised.
    IgnoreTwins,
    /// That a rewind was begun is not recorded.
    ForgetUnfinishedRewind,
    /// The leadership is released before Postgres has stopped.
    ReleaseBeforeStop,
    /// A standby without data makes a new cluster.
    IgnoreInitialize,
    /// A member forgets the word that it has given.
    ForgetPromise,
    /// A primary in failsafe mode makes do with any one promise.
    PromiseOfOne,
    /// A member that is not in the record of failsafe mode leads all the same.
    IgnoreFailsafeRecord,
    /// A standby that was started before its first failsafe promise gets no upstream.
    StayWithoutUpstream,
    /// A standby that reaches ZooKeeper gets a new `application_name` although the primary is in failsafe mode.
    RenameInFailsafe,
    /// A candidate counts every voter as behind it.
    IgnoreQuorum,
    /// A voter's answer counts however old it is.
    BelieveOldAnswers,
    /// A voter counts that has not replayed all that it has.
    BelieveIncompleteAnswers,
    /// A setting counts as applied as soon as a query shows it.
    BelieveShownSetting,
    /// A leader is evicted long before its lease is over.
    EvictEarly,
    /// A leader is evicted by who has not heard of its renewals, and nothing else is looked at.
    EvictUnchecked,
    /// Renewals are told apart by their version, which begins anew where somebody has deleted the znode.
    CompareVersions,
    /// A leadership that somebody has deleted counts as given back.
    TakeDeleted,
    /// A voter goes on streaming from the old primary.
    StayBound,
    /// A standby takes the leadership first, and leaves the old primary after that.
    DetachAfter,
    /// A standby that is being added confirms commits before the record makes candidates ask it.
    IgnorePendingAddition,
    /// A standby whose walreceiver has ended counts as one that has left: Postgres starts the next one.
    TrustOneReceiver,
    /// A leader that does not answer counts as lost, although another member hears of it.
    AskNoWitness,
    /// An agent tries servers of ZooKeeper one after the other, and waits for each.
    TryServersInTurn,
    /// The slot of a member that is away is dropped at once.
    DropAbsentSlots,
    /// The slots of a standby are moved on further than the leader's.
    AdvanceSlotsTooFar,
    /// Commits do not wait where there is no standby.
    ForgetStrict,
    /// A standby gets `synchronous_standby_names` only at its promotion.
    NameStandbysLate,
    /// The permission to continue alone outlasts the next synchronous standby.
    KeepWaiver,
    /// An elected standby fetches no WAL from the others.
    PromoteWithoutFetch,
    /// Standbys are chosen by what they have on disk, though commits wait for their replay.
    ChooseByFlush,
    /// A member forgets what an operator has ordered in a pause.
    ForgetOrders,
    /// Standbys do not vote in a pause.
    AbstainInPause,
    /// An error of the environment counts as one of the data.
    BlameData,
    /// A copy of a logical slot begins where the standby is, not where the consumer is.
    CopySlotsAtReplayed,
    /// Standbys stream under their members' names, which anybody can take.
    TrustNames,
    /// A server that refuses its agent counts as one that does not answer.
    TakeRefusalForSilence,
    /// Balancers are sent to a member whose lease is over.
    OfferWithoutLease,
    /// A cancel ends a commit's wait for the standby.
    ObeyCancel,
    /// The read lease lasts as long as the lease.
    AnswerUntilFenced,
    /// After a restart in place, clients see the commits that were still waiting.
    ShowRecoveredCommits,
    /// A logical walsender sends what the standby has not confirmed.
    DecodeUnconfirmed,
    /// A renewal that was not answered counts as done.
    CountUnanswered,
    /// A renewal that was answered does not prolong the lease.
    ForgetRenewals,
    /// Garbage in `sync` counts as no record.
    IgnoreGarbageInSync,
    /// An unparsable `sync` is written back as an empty record.
    ClearUnparsableSync,
    /// Settings of the cluster that somebody has deleted, or spoilt, count as none.
    ForgetSettings,
    /// The cluster is not put on record.
    ForgetRecord,
    /// Where a timeline began is not put on record.
    ForgetHistory,
    /// Renewals do not say how far the members are.
    RenewWithoutPositions,
    /// A member announces itself once, and never what has changed since.
    AnnounceOnce,
    /// A member gives its word for a shorter time than is counted on.
    PromiseBriefly,
    /// Nobody is put on record whose promise a primary needs.
    ForgetElectorate,
    /// A member does not hear how its slow actions have ended.
    ForgetOutcomes,
    /// A member decides by what it has seen in the turn before.
    DecideByLastLook,
    /// A request for another primary stays when it is done.
    KeepRequest,
    /// Data of another cluster counts as this one's.
    IgnoreIdentity,
    /// Where ZooKeeper has lost everything, a former leader leads again although others may have led since.
    ForgetMembers,
    /// The permanent slot of an absent member expires like any other.
    ExpireMemberSlots,
    /// Standbys do not advance the permanent slots of members.
    FreezeMemberSlots,
    /// A primary drops an invalidated logical slot and creates it again.
    RecreateInvalidatedSlots,
    /// A primary that has no copy of a logical slot creates a new one.
    RecreateMissingSlots,
    /// The agent checks Postgres only over its existing session.
    TrustOldSession,
    /// A primary whose logins fail assumes that those of its standbys work.
    TrustStandbyLogins,
    /// A switchover checks what the candidate has received, not what it has replayed.
    IgnoreReplayLag,
    /// A preferred standby counts as behind by an answer that is older than the vacancy.
    OutrunPreferred,
    /// The priority of a standby counts however far it lags.
    PreferLaggingStandby,
    /// Zones play no part in the choice of synchronous standbys.
    IgnoreZones,
    /// The timeout of a promotion counts from its start.
    FixedPromotionDeadline,
    /// A promotion never times out.
    NoPromotionDeadline,
    /// The agent does not examine why the archiver fails.
    IgnoreArchiveConflicts,
    /// A conflicting segment is skipped like a `.partial` file, without being saved.
    DiscardConflictingWal,
    /// Every failure of the archiver counts as a conflict.
    SkipUnarchivedWal,
    /// A standby keeps a copy of a logical slot that has another plugin than the primary's slot.
    KeepStaleSlotCopy,
    /// The primary hands over without checking which standbys have copied the logical slots.
    HandOverWithoutSlots,
    /// After a handover, standbys ignore which of them have copied the logical slots.
    ElectWithoutSlots,
    /// The primary chooses its synchronous standby without checking which standbys have copied the logical slots.
    SyncWithoutSlots,
    /// Standbys do not learn of the slots that consumers have created.
    IgnoreUndeclaredSlots,
    /// Members forget the logical slots when `status` is lost.
    ForgetSlots,
    /// A primary creates a declared logical slot before `status` lists it.
    CreateUnlistedSlots,
    /// A new primary has no placeholders for the logical slots that it lacks.
    NoPlaceholders,
    /// The primary does not set `synchronized_standby_slots`.
    ConsumersRunAhead,
    /// Standbys do not start the slot sync worker, and stop it if it runs.
    NoSlotSync,
    /// A standby takes synchronized slots for its own copies.
    TouchSyncedSlots,
    /// A standby of a demoted site keeps its synchronized slots.
    KeepSyncedSlots,
    /// After the promotion of its site, a standby drops its copies of failover slots for the slot sync worker.
    DropSlotCopies,
    /// The timeline of a restored copy is not reserved.
    SkipRestoreReservation,
    /// A member forgets that a copy has replaced its data when it loses the leader lock.
    StartUnrecordedCopy,
    /// An interrupted restore is never canceled.
    KeepInterruptedRestore,
    /// A restore is marked as done without the history and the synchronous standbys.
    RecordRestoreAlone,
    /// Members with data from before a restore follow only the usual rules.
    ServeAbandonedData,
    /// A standby that is behind the fork point of a restore replays whatever WAL it finds.
    ReplayAbandonedWal,
    /// The primary leaves ZooKeeper's leader on its host.
    KeepZookeeperLeader,
    /// The primary restarts ZooKeeper's leader although another server is down.
    StepDownWithoutSpare,
    /// The primary restarts ZooKeeper's leader however little of its lease is left.
    StepDownWithShortLease,
    /// A transaction that outlasts the drain is interrupted even without `--force`.
    ForceEveryStop,
    /// A transaction that outlasts the drain cancels even a forced stop.
    CancelEveryStop,
    /// The leader does not learn that its stop was canceled, and so does not refuse the switchover.
    IgnoreCanceledStop,
    /// The drain counts toward `primary_stop_timeout`.
    KillDuringDrain,
    /// Logins are held without a wait for the transactions that are open.
    HoldLoginsAtOnce,
    /// Only the job that has drained the pooler resets it.
    StayDrained,
    /// A switchover continues although its standby has failed.
    KeepStopping,
    /// The synchronous standbys do not change during a restart's stop.
    FreezeSyncInStop,
    /// The lock is released although the candidate was lost during the shutdown.
    ReleaseToLostCandidate,
    /// The former primary waits for a named candidate as long as that has a znode.
    AwaitLostCandidate,
    /// Every promotion skips the archive.
    AlwaysLeaveArchive,
    /// A frozen primary is thawed before its renewal is acknowledged.
    ThawWithoutLease,
    /// It is thawed before the watchdog is armed.
    ThawUnarmed,
    /// It is thawed so that it can handle SIGQUIT.
    ThawToKill,
    /// It takes a free lock although another member has been the leader.
    RetakeForeignEpoch,
    /// A primary is killed when its lease expires.
    KillAtExpiry,
    /// A standby takes the leader's silence for a failure although it reaches nothing else either.
    ProbeWithoutControl,
    /// A standby counts its own pause or outage against the leader.
    ForgetDisturbance,
    /// Failsafe promises are requested only if a read fails.
    PromiseOnlyWithoutReads,
    /// A primary does not wait for its standbys after a disturbance.
    DropStandbysAtThaw,
    /// An unresponsive primary is killed although all members stall.
    KillInSharedStall,
    /// Only the lease follows `failover_delay`.
    IgnoreFailoverDelay,
    /// Fitness does not count in the choice of synchronous standbys.
    KeepUnfitStandby,
    /// A server is stopped although it cannot be started again.
    StopUnstartable,
    /// A standby stays outside its unit.
    StayOutsideUnit,
    /// After a promotion has failed, `sync` makes no other member eligible.
    KeepSyncAfterFailure,
    /// A promotion may hang forever before it begins.
    AwaitHungPromotion,
    /// A leader that cannot write its lease file keeps the lock.
    KeepLockWithoutLease,
    /// A primary that no client reaches stays.
    StayUnreachable,
    /// A standby that no client reaches is promoted once it is alone.
    PromoteUnreachable,
    /// A leader names a successor that lacks some of its WAL.
    NameLaggingSuccessor,
    /// A leader whose own timeline was never recorded names a successor on the one before.
    NameDivergedSuccessor,
    /// The WAL of any crashed primary is taken to end before the fork point.
    AssumeBehindFork,
    /// A standby recycles WAL that the primary has not archived.
    RecycleUnarchivedWal,
    /// A standby retains only a backlog that it has seen in ZooKeeper.
    RetainOnlyPublishedWal,
    /// The old data directory is removed as soon as a clone reports that it streams.
    RemoveOldDataEarly,
    /// A standby lets its stop recycle the WAL of a slot, and writes the copy nevertheless.
    CopySlotsWithoutWal,
    /// The end of a clone's base backup is not known.
    IgnoreBackupEnd,
    /// `pg_rewind` runs on a standby that has not been consistent since its last rewind.
    RewindInconsistent,
    /// A standby cluster whose `pgha/site` is lost has a primary.
    ForgetMode,
    /// The token is issued without waiting for the other site's replay.
    IssueTokenEarly,
    /// A standby leader is promoted as soon as the other site is demoting.
    PromoteBeforeToken,
    /// A token of an older generation counts.
    ReuseToken,
    /// A primary site ignores a newer generation.
    IgnoreGeneration,
    /// A site that has just booted does not wait for the other site's response.
    SkipSiteCheck,
    /// Both sites take the next timeline ID.
    ShareTimelineIds,
    /// A fenced site follows the other one by itself.
    RejoinUnasked,
    /// A standby cluster is rewound to a restored source by itself.
    FollowRestoredSource,
    /// A demoted site keeps its slot for the other site.
    KeepSiteSlot,
    /// The standby leader records only the source's first history.
    IgnoreSourceFailover,
    /// After the loss of `status`, a standby leader with an unfinished rewind waits to learn where its WAL ends.
    AwaitLostStatus,
    /// A member without data may begin an adopted cluster.
    BootstrapEmptyMember,
    /// The expected system identifier is ignored.
    AdoptAnyData,
    /// `keep_data` is ignored.
    RecloneAdoptedData,
    /// The standby leader does not wait for the source's shutdown checkpoint.
    CutOverEarly,
    /// The source is started again while a request to promote the cluster is still valid.
    SkipWithdrawal,
    /// The primary does not wait until the source has replayed its shutdown checkpoint.
    GoBackEarly,
    /// The token stays after the source was promoted.
    KeepToken,
    /// The reserve standby need not have replayed the shutdown checkpoint.
    TrustLaggingReserve,
    /// An upgrade is reverted automatically after clients have written.
    RevertAfterRelease,
    /// A standby is linked without the shutdown checkpoint.
    LinkLaggingStandby,
    /// A standby uses files that it fetched after the new version was recorded.
    SwitchLateStandby,
    /// The new primary admits clients before the release.
    AdmitEarly,
    /// A member of the old version takes part in elections.
    ElectOldVersion,
    /// The new primary releases the lock for a revert while it runs.
    RevertBeforeStop,
    /// After a revert, a linked member returns to its old data directory.
    ReuseLinkedData,
    /// The reserve standby is recloned at the release.
    RecloneReserve,
    /// No member cancels an upgrade.
    KeepInterruptedUpgrade,
    /// A conversion is never undone.
    KeepConversion,
    /// A delayed standby is rewound or recloned like any other.
    RewindDelayedStandby,
    /// A delayed standby is not restarted for a new timeline.
    KeepDelayedTimeline,
    /// The unused slot of a delayed standby is not advanced.
    FreezeDelayedSlot,
    /// `pg_rewind` begins although a switchover is about to stop its source.
    RewindDuringSwitchover,
    /// A standby that accepts no connections counts as starting, however long it waits for its snapshot.
    AwaitSnapshot,
    /// A closed standby does not become synchronous.
    IgnoreClosedStandby,
    /// The rules take a closed standby for an open one.
    QueryClosedStandby,
    /// A switchover does not wait for a running `pg_rewind`.
    SwitchOverDuringRewind,
    /// A copy of a logical slot counts although it lacks its snapshot.
    TrustIncompleteCopies,
}

impl Mutant {
    /// Whether hosts are without a guard: it would catch what the mutant lets slip.
    pub(crate) fn is_unguarded(self) -> bool {
        matches!(self, Self::NoGuard | Self::NoFence)
    }

    /// Whether the lease is counted without margins: they would catch what the mutant counts wrong.
    pub(crate) fn is_without_margins(self) -> bool {
        matches!(self, Self::CountNewestRenewal | Self::CountFromAnswer | Self::RenewOnRead)
    }

    /// The first seed of the histories that can show it.
    pub fn first_seed(self) -> u64 {
        match self {
            Self::SkipRestoreReservation
            | Self::StartUnrecordedCopy
            | Self::KeepInterruptedRestore
            | Self::RecordRestoreAlone
            | Self::ServeAbandonedData
            | Self::ReplayAbandonedWal => RESTORE_SEEDS,
            Self::IgnoreZones => ZONE_SEEDS,
            Self::AwaitSnapshot | Self::IgnoreClosedStandby | Self::QueryClosedStandby => CLOSED_SEEDS,
            Self::KeepStopping | Self::FreezeSyncInStop | Self::ReleaseToLostCandidate | Self::AwaitLostCandidate => {
                HANDOVER_SEEDS
            }
            Self::RewindDelayedStandby | Self::KeepDelayedTimeline | Self::FreezeDelayedSlot => DELAY_SEEDS,
            Self::ForgetMode
            | Self::KeepSyncedSlots
            | Self::DropSlotCopies
            | Self::IssueTokenEarly
            | Self::PromoteBeforeToken
            | Self::ReuseToken
            | Self::IgnoreGeneration
            | Self::SkipSiteCheck
            | Self::ShareTimelineIds
            | Self::RejoinUnasked
            | Self::FollowRestoredSource
            | Self::KeepSiteSlot
            | Self::AwaitLostStatus
            | Self::IgnoreSourceFailover => SITE_SEEDS,
            Self::BootstrapEmptyMember
            | Self::AdoptAnyData
            | Self::RecloneAdoptedData
            | Self::CutOverEarly
            | Self::SkipWithdrawal
            | Self::GoBackEarly
            | Self::KeepToken => ADOPTION_SEEDS,
            Self::TrustLaggingReserve
            | Self::RevertAfterRelease
            | Self::LinkLaggingStandby
            | Self::SwitchLateStandby
            | Self::AdmitEarly
            | Self::ElectOldVersion
            | Self::RevertBeforeStop
            | Self::ReuseLinkedData
            | Self::RecloneReserve
            | Self::KeepInterruptedUpgrade
            | Self::KeepConversion => UPGRADE_SEEDS,
            Self::KeepZookeeperLeader | Self::StepDownWithoutSpare | Self::StepDownWithShortLease => SEPARATION_SEEDS,
            Self::ForceEveryStop
            | Self::CancelEveryStop
            | Self::IgnoreCanceledStop
            | Self::KillDuringDrain
            | Self::HoldLoginsAtOnce
            | Self::StayDrained => POOLER_SEEDS,
            Self::CountUnanswered
            | Self::TrustOneReceiver
            | Self::KillAtExpiry
            | Self::ProbeWithoutControl
            | Self::ForgetDisturbance
            | Self::PromiseOnlyWithoutReads
            | Self::DropStandbysAtThaw
            | Self::IgnoreFailoverDelay
            | Self::KillInSharedStall => DISTURBANCE_SEEDS,
            Self::KeepUnfitStandby
            | Self::StopUnstartable
            | Self::StayOutsideUnit
            | Self::KeepSyncAfterFailure
            | Self::AwaitHungPromotion
            | Self::KeepLockWithoutLease
            | Self::StayUnreachable
            | Self::PromoteUnreachable
            | Self::NameDivergedSuccessor
            | Self::NameLaggingSuccessor => FITNESS_SEEDS,
            _ => 0,
        }
    }

    /// Whether a history has what it takes to show it.
    pub fn may_show(self, scenario: &Scenario) -> bool {
        let has = |wanted: fn(&Fault) -> bool| scenario.faults.iter().any(|planned| wanted(&planned.fault));
        let damages = |wanted: &[Damage]| {
            let is_wanted = |fault: &Fault| matches!(fault, Fault::Mistake(Mistake::Damage(it)) if wanted.contains(it));
            scenario.faults.iter().any(|planned| is_wanted(&planned.fault))
        };
        let failsafe = scenario.settings.failsafe_mode;
        match self {
            // The primary comes back to its standbys before it finds ZooKeeper.
            Self::TrustOneReceiver | Self::DetachAfter => {
                let is_cut = |pair: &[Planned]| {
                    let faults = [pair[0].fault, pair[1].fault];
                    pair[0].at == pair[1].at && faults == [Fault::Isolate(LEADER), Fault::LoseZooKeeper(LEADER)]
                };
                scenario.settings.early_failover && scenario.faults.windows(2).any(is_cut)
            }
            // In strict mode another promise breaks before a commit is lost.
            Self::IgnorePendingAddition => {
                let strict = scenario.settings.synchronous_mode_strict || has(|it| *it == Fault::Edit(Edit::Strict));
                scenario.settings.synchronous_mode == SynchronousMode::Quorum && scenario.members > 2 && !strict
            }
            Self::NameStandbysLate | Self::KeepWaiver | Self::PromoteWithoutFetch => scenario.is_always_strict(),
            // Where other faults are, there are other reasons to wait.
            Self::TryServersInTurn | Self::AskNoWitness => scenario.one_link,
            Self::IgnoreBackupEnd => has(|fault| matches!(fault, Fault::Ambush(Moment::NewData, _))),
            Self::TrustOldSession => has(|fault| matches!(fault, Fault::LoseSharedMemory(_))),
            Self::IgnoreReplayLag => has(|fault| matches!(fault, Fault::DelayReplay(_))),
            Self::TrustStandbyLogins | Self::OutrunPreferred => scenario.calm,
            Self::IgnoreZones => scenario.zones.is_some(),
            Self::FollowRestoredSource => matches!(scenario.sites, Some((Sites::Restores, _))),
            Self::PreferLaggingStandby => matches!(scenario.focus, Some(Focus::LaggingStandby(_))),
            Self::FixedPromotionDeadline | Self::NoPromotionDeadline => scenario.focus == Some(Focus::SlowPromotion),
            Self::IgnoreArchiveConflicts | Self::DiscardConflictingWal | Self::SkipUnarchivedWal => {
                scenario.focus == Some(Focus::ArchiveConflict)
            }
            Self::AbstainInPause => {
                scenario.is_maintenance() && scenario.settings.synchronous_mode == SynchronousMode::Quorum
            }
            Self::KeepZookeeperLeader => scenario.is_undisturbed(),
            Self::RetainOnlyPublishedWal => failsafe && scenario.focus == Some(Focus::ArchiveConflict),
            Self::RemoveOldDataEarly => has(|fault| matches!(fault, Fault::Reinitialize(_))),
            Self::KeepStaleSlotCopy => scenario.focus == Some(Focus::ChangedSlot),
            Self::ForgetSlots => scenario.focus == Some(Focus::LostStatus),
            Self::CreateUnlistedSlots => scenario.focus == Some(Focus::NewSlot),
            Self::IgnoreUndeclaredSlots | Self::NoPlaceholders => !scenario.undeclared.is_empty(),
            Self::HandOverWithoutSlots
            | Self::ElectWithoutSlots
            | Self::SyncWithoutSlots
            | Self::TrustIncompleteCopies => scenario.focus == Some(Focus::SlotHandover),
            Self::ConsumersRunAhead | Self::NoSlotSync | Self::TouchSyncedSlots => scenario.has_failover_slots(),
            Self::KeepSyncedSlots | Self::DropSlotCopies => scenario.sites.is_some() && scenario.has_failover_slots(),
            Self::CountUnanswered => !scenario.rides_out,
            Self::PromiseBriefly | Self::ForgetElectorate | Self::StayWithoutUpstream | Self::RenameInFailsafe => {
                failsafe
            }
            Self::FollowStrayTimeline | Self::ReuseStrayTimeline | Self::GuessTimeline => {
                has(|fault| *fault == Fault::StrayTimeline)
            }
            Self::IgnoreIdentity => has(|fault| matches!(fault, Fault::Mistake(Mistake::WrongData(_)))),
            Self::IgnoreGarbageInSync | Self::ClearUnparsableSync => {
                scenario.settings.is_synchronous() && damages(&[Damage::Sync])
            }
            Self::ForgetSettings => damages(&[Damage::Config, Damage::ConfigGarbage]),
            Self::ForgetMembers => damages(&[Damage::Everything]),
            Self::ExpireMemberSlots | Self::FreezeMemberSlots => {
                (0..scenario.members).any(|member| scenario.has_member_slot(member))
            }
            Self::RecreateInvalidatedSlots => scenario.has_logical_slots() && scenario.slots_overflow,
            Self::DecodeUnconfirmed => scenario.has_logical_slots() && scenario.settings.is_synchronous(),
            Self::ObeyCancel | Self::AnswerUntilFenced | Self::ShowRecoveredCommits => {
                scenario.settings.is_synchronous()
            }
            Self::RecreateMissingSlots => scenario.has_logical_slots(),
            Self::RenewWithoutPositions => has(|fault| matches!(fault, Fault::Mistake(Mistake::Restored(_)))),
            _ => true,
        }
    }

    /// Changes what a decision sees.
    pub(crate) fn blind(self, observation: &mut Observation) {
        if self == Self::StartUnrecordedCopy && observation.lease.is_none() {
            observation.data_dir_history.restoring_to = None;
        }
        if self == Self::KillAtExpiry {
            observation.freezer = Freezer::Unavailable;
        }
        if let Some(peers) = observation.peers.as_mut().filter(|_| self == Self::ProbeWithoutControl) {
            peers.contact = peers.contact.map(|_| Contact { witness: None, zookeeper: true });
        }
        if self == Self::BlameData {
            let ended = observation.ended.as_mut().and_then(|ended| match &mut ended.outcome {
                Outcome::Failed(failure) => Some(failure),
                Outcome::Done | Outcome::Canceled(_) => None,
            });
            for failure in ended.into_iter().chain(&mut observation.death) {
                if failure.class == Class::Environment {
                    failure.class = Class::Data;
                }
            }
        }
        let Dcs::Seen(cluster) = &mut observation.dcs else { return };
        let cluster = Arc::make_mut(cluster);
        match self {
            Self::IgnoreGarbageInSync => cluster.sync.unreadable = false,
            Self::IgnoreClosedStandby => cluster.members.values_mut().for_each(|member| member.is_closed = false),
            Self::QueryClosedStandby => {
                if let Postgres::Running(running) = &mut observation.postgres
                    && let Role::Standby(standby) = &mut running.role
                {
                    standby.closed = None;
                }
            }
            Self::IgnoreIdentity => {
                if let (Some(system), Initialize::Done(_)) = (observation.postgres.system_id(), &cluster.initialize) {
                    cluster.initialize = Initialize::Done(system);
                }
            }
            Self::ForgetSettings if cluster.config.version.is_none() || cluster.config.unreadable => {
                *cluster.config = None;
            }
            Self::IgnoreSyncRecord => {
                let standby = matches!(&observation.postgres, Postgres::Running(running)
                    if matches!(running.role, Role::Standby(_)));
                if standby {
                    cluster.sync.leader = None;
                    cluster.sync.standbys.clear();
                }
            }
            Self::IgnoreCanceledStop => {
                observation.ended.take_if(|ended| matches!(ended.outcome, Outcome::Canceled(_)));
            }
            Self::ReleaseToLostCandidate => {
                if let Some(ended) = observation.ended.as_mut().filter(|ended| ended.kind == JobKind::Stop) {
                    ended.outcome = Outcome::Done;
                }
            }
            Self::KillDuringDrain => {
                if let Some(job) = observation.job.as_mut().filter(|job| job.kind == JobKind::Stop) {
                    job.since = job.since - LONGEST_DRAIN;
                }
            }
            Self::ReuseStrayTimeline => observation.archived_timeline = None,
            // Only a member that is about to be promoted sees that nothing was reserved.
            Self::SkipRestoreReservation => {
                let promotes = observation.lease.is_some() && observation.postgres.standby().is_some();
                let pending = cluster.restore.as_ref().filter(|record| {
                    !record.phase.is_over() && (!promotes || record.phase == RestorePhase::Installing)
                });
                let reserved = cluster.history.reserved.max(pending.and_then(|record| record.timeline));
                Arc::make_mut(&mut cluster.history).reserved = reserved;
            }
            Self::ServeAbandonedData => {
                if let Some(record) = &mut *cluster.restore {
                    record.restored = None;
                }
            }
            Self::StopUnstartable if observation.request.is_some() => observation.obstacles.start = None,
            Self::KeepLockWithoutLease if cluster.leader.as_ref().is_some_and(|it| it.is_my_session) => {
                observation.obstacles.promotion = None;
            }
            Self::StayOutsideUnit => observation.obstacles.outside_unit = false,
            Self::AwaitHungPromotion => {
                if let Some(job) = observation.job.as_mut().filter(|job| job.kind == JobKind::Promote) {
                    job.since = observation.now;
                }
            }
            Self::StayUnreachable if observation.lease.is_some() => {
                cluster.members.values_mut().for_each(|member| member.unreachable.clear());
            }
            Self::PromoteUnreachable if cluster.members.len() == 1 => {
                cluster.members.values_mut().for_each(|member| member.unreachable.clear());
            }
            Self::NameLaggingSuccessor if observation.lease.is_some() => {
                for peer in observation.peers.iter_mut().flat_map(|peers| peers.positions.values_mut()) {
                    peer.position.0 = u64::MAX;
                }
            }
            Self::NameDivergedSuccessor if observation.lease.is_some() && observation.postgres.standby().is_some() => {
                (observation.data_dir_history.promoted_to, observation.data_dir_history.promoting_to) = (None, None);
            }
            Self::TrustOldSession => observation.logins = None,
            Self::TrustStandbyLogins if observation.logins.is_some() => {
                cluster.members.values_mut().for_each(|member| member.can_lead = true);
            }
            Self::IgnoreReplayLag => {
                if let Postgres::Running(running) = &mut observation.postgres
                    && let Role::Primary(primary) = &mut running.role
                    && !cluster.failover.is_empty()
                {
                    for sender in &mut primary.senders {
                        sender.replayed = sender.flushed;
                    }
                }
            }
            Self::OutrunPreferred => {
                for peer in observation.peers.iter_mut().flat_map(|peers| peers.positions.values_mut()) {
                    peer.looked = observation.now;
                }
            }
            Self::IgnoreZones => cluster.members.values_mut().for_each(|member| member.zone = None),
            Self::PreferLaggingStandby if cluster.config.is_some() => {
                let settings = ClusterSettings { maximum_lag_on_failover: u64::MAX, ..cluster.settings().clone() };
                *cluster.config = Some(settings.into());
            }
            Self::KeepStaleSlotCopy if observation.postgres.primary().is_none() => {
                cluster.status.logical_slots.values_mut().for_each(|source| *source = None);
            }
            Self::HandOverWithoutSlots | Self::ElectWithoutSlots
                if observation.postgres.primary().is_some() == (self == Self::HandOverWithoutSlots) =>
            {
                cluster.members.values_mut().for_each(|member| member.logical_slots = None);
            }
            Self::SyncWithoutSlots if observation.postgres.primary().is_some() && cluster.failover.is_empty() => {
                cluster.members.values_mut().for_each(|member| member.logical_slots = None);
            }
            Self::ForgetSlots if cluster.status.timeline.is_none() => cluster.status.undeclared_slots.clear(),
            Self::IgnoreUndeclaredSlots => cluster.status.undeclared_slots.clear(),
            Self::TouchSyncedSlots | Self::DropSlotCopies | Self::TrustIncompleteCopies => {
                if let Postgres::Running(running) = &mut observation.postgres
                    && let Role::Standby(standby) = &mut running.role
                {
                    for slot in standby.slots.logical.values_mut() {
                        *match self {
                            Self::TouchSyncedSlots => &mut slot.synced,
                            Self::DropSlotCopies => &mut slot.failover,
                            _ => &mut slot.incomplete,
                        } = false;
                    }
                }
            }
            Self::ForgetPromise => observation.promise = None,
            Self::IgnoreFailsafeRecord if observation.lease.is_none() => cluster.failsafe.members.clear(),
            Self::IgnoreQuorum if observation.lease.is_none() => cluster.sync.quorum = 0,
            Self::BelieveOldAnswers => {
                if let Some(peers) = &mut observation.peers {
                    for peer in peers.positions.values_mut() {
                        peer.looked = peers.asked;
                        peer.detached = true;
                    }
                }
            }
            Self::BelieveIncompleteAnswers => {
                if let Some(peers) = &mut observation.peers {
                    for peer in peers.positions.values_mut() {
                        peer.complete = true;
                        // A member that is known to be at rest without the old primary has replayed all that it has.
                        peer.detached = true;
                    }
                }
            }
            Self::TakeDeleted => cluster.epoch.released = cluster.leader.is_none(),
            Self::EvictUnchecked => {
                if let Some(last_renewal) = &mut observation.last_renewal {
                    last_renewal.seen = last_renewal.seen - Millis(30_000);
                }
            }
            Self::EvictEarly => {
                if let Some(last_renewal) = &mut observation.last_renewal {
                    last_renewal.seen = last_renewal.seen - Millis(1500);
                }
            }
            Self::StayBound | Self::DetachAfter => {
                if let Postgres::Running(running) = &mut observation.postgres
                    && let Role::Standby(standby) = &mut running.role
                {
                    standby.attachment = Attachment::Detached;
                }
            }
            Self::TrustOneReceiver => {
                if let Postgres::Running(running) = &mut observation.postgres
                    && let Role::Standby(standby) = &mut running.role
                    && !standby.streaming
                {
                    standby.attachment = Attachment::Detached;
                }
            }
            Self::BelieveShownSetting => {
                if let Postgres::Running(running) = &mut observation.postgres
                    && let Role::Primary(primary) = &mut running.role
                {
                    primary.checkpointer_settled = true;
                    show_as_applied(primary);
                }
            }
            Self::RecordSyncEarly => {
                if let Postgres::Running(running) = &mut observation.postgres
                    && let Role::Primary(primary) = &mut running.role
                {
                    primary.checkpointer_settled = true;
                    show_as_applied(primary);
                    for sender in &mut primary.senders {
                        sender.flushed = primary.flushed;
                    }
                }
            }
            Self::IgnoreTwins => {
                (observation.data_dir_history.promoted_to, observation.data_dir_history.promoting_to) = (None, None);
                Arc::make_mut(&mut cluster.history).begun_by.clear();
            }
            Self::IgnoreInitialize => {
                if matches!(observation.postgres, Postgres::NoData) {
                    cluster.initialize = Initialize::Absent;
                }
            }
            Self::DropAbsentSlots if cluster.config.is_some() => {
                let settings = ClusterSettings { member_slots_ttl: Millis(0), ..cluster.settings().clone() };
                *cluster.config = Some(settings.into());
            }
            Self::ExpireMemberSlots if cluster.config.is_some() => {
                let mut settings = cluster.settings().clone();
                let is_present = |slot: &SlotName| cluster.members.keys().any(|name| name.owns(slot));
                settings.slots.retain(|slot, _| is_present(slot) || !cluster.status.retain_slots.contains(slot));
                *cluster.config = Some(settings.into());
            }
            Self::ChooseByFlush => {
                if let Postgres::Running(running) = &mut observation.postgres
                    && let Role::Primary(primary) = &mut running.role
                {
                    primary.synchronous_commit = SynchronousCommit::On;
                }
            }
            Self::ForgetStrict if cluster.config.is_some() => {
                let settings = ClusterSettings { synchronous_mode_strict: false, ..cluster.settings().clone() };
                *cluster.config = Some(settings.into());
            }
            Self::RecreateMissingSlots => {
                let primary = observation.postgres.primary();
                cluster
                    .status
                    .logical_slots
                    .retain(|slot, _| primary.is_some_and(|it| it.slots.creatable.contains(slot)));
            }
            Self::AdvanceSlotsTooFar => {
                for position in cluster.status.slots.values_mut() {
                    *position = Lsn(position.0 + 1000);
                }
            }
            _ => {}
        }
    }

    /// Changes what a decision orders.
    pub(crate) fn distort(self, turn: &mut Turn, memory: &mut Memory) {
        match self {
            Self::KeepDelayedTimeline if turn.reason == Reason::RestartingForTimeline => {
                turn.reason = Reason::ReplayingDelayed;
                turn.actions.clear();
            }
            Self::KeepSyncedSlots if turn.reason == Reason::RestartingForSlots => {
                turn.actions.retain(|action| !matches!(action, Action::Stop { .. }));
            }
            Self::RemoveOldDataEarly
                if turn.observation.data_dir_history.old_data_kept && matches!(turn.reason, Reason::Following { .. }) =>
            {
                turn.actions.push_back(Action::RemoveOldData);
            }
            Self::FreezeDelayedSlot => turn.actions.retain(|action| !matches!(action, Action::AdvanceSlots(_))),
            Self::RewindDuringSwitchover => {
                if let Reason::RewindDeferred { leader } = &turn.reason {
                    turn.actions.push_back(Action::Rewind(leader.clone()));
                }
            }
            Self::SwitchOverDuringRewind if matches!(turn.reason, Reason::AwaitingRewind { .. }) => {
                turn.reason = Reason::HandingOver { to: "any standby".to_owned() };
                turn.actions.push_back(Action::Stop { checkpoint: true, drain: Drain::Skip });
            }
            Self::KeepStopping => turn.actions.retain(|action| !matches!(action, Action::CallOffStop(_))),
            Self::FreezeSyncInStop if memory.leading.replaces_standby => {
                turn.reason = Reason::Busy { job: JobKind::Stop };
                turn.actions.retain(|action| matches!(action, Action::Write(Write::Renew { .. })));
            }
            Self::AwaitLostCandidate if turn.reason == Reason::TakingLeadership => {
                let Dcs::Seen(cluster) = &turn.observation.dcs else { return };
                let peers = turn.observation.peers.as_ref();
                let is_silent = |name: &_| peers.is_some_and(|it| it.silent.contains(name));
                if let Some(candidate) = cluster.failover.member.clone().filter(is_silent) {
                    turn.reason = Reason::OtherCandidate { candidate };
                    turn.actions.clear();
                }
            }
            Self::AlwaysLeaveArchive if turn.reason == Reason::Promoting => turn.actions.push_front(Action::LeaveArchive),
            Self::KeepUnfitStandby => memory.leading.unfit = UnfitStandbys::default(),
            Self::KeepSyncAfterFailure if turn.actions.contains(&Action::ForgetLease) && turn.observation.postgres.is_up() => {
                turn.actions.retain(|action| !matches!(action, Action::Write(Write::WriteSync { .. })));
            }
            Self::NoFence => turn.actions.retain(|action| !matches!(action, Action::Fence | Action::Freeze)),
            Self::ThawWithoutLease if matches!(turn.actions.front(), Some(Action::Write(_))) && turn.reason == Reason::Frozen => {
                turn.actions.push_front(Action::Thaw);
            }
            Self::ThawUnarmed if turn.reason == Reason::Thawing => turn.actions.retain(|it| *it == Action::Thaw),
            Self::RetakeForeignEpoch if turn.observation.freezer == Freezer::Frozen => {
                let Dcs::Seen(cluster) = &turn.observation.dcs else { return };
                if cluster.leader.is_none() {
                    let (version, epoch) = (cluster.epoch.version, cluster.epoch.epoch.next());
                    let take = Write::TakeLeadership { version, epoch, initialize: false, lapsed: None, above: None };
                    turn.actions = [Action::DisarmWatchdog, Action::Write(take)].into();
                }
            }
            Self::ForgetDisturbance => memory.candidate.evidence = Evidence::out_of_time(&memory.candidate.evidence),
            Self::PromiseOnlyWithoutReads if matches!(turn.observation.dcs, Dcs::Seen(_)) => {
                turn.actions.retain(|action| !matches!(action, Action::RenewByPromise { .. }));
            }
            Self::DropStandbysAtThaw => memory.leading.disturbed = None,
            Self::KillInSharedStall if matches!(turn.reason, Reason::PostgresUnresponsive { .. }) => {
                let waited = memory.leading.mute_since.map(|since| turn.observation.now.since(since));
                if waited > Some(Millis::from_secs(6)) && turn.observation.lease.is_some() {
                    turn.actions.push_front(Action::Fence);
                }
            }
            Self::ForceEveryStop | Self::CancelEveryStop => {
                for action in &mut turn.actions {
                    if let Action::Stop { drain: drain @ (Drain::Required | Drain::BestEffort), .. } = action {
                        *drain = if self == Self::ForceEveryStop { Drain::BestEffort } else { Drain::Required };
                    }
                }
            }
            Self::IgnoreTwins => {
                turn.actions.retain(|action| !matches!(action, Action::Write(Write::ReserveTimeline { .. })));
            }
            Self::KeepSyncAtPromotion => {
                let Dcs::Seen(cluster) = &turn.observation.dcs else { return };
                for action in &mut turn.actions {
                    if let Action::Write(Write::WriteSync { record, .. }) = action
                        && record.standbys.is_empty()
                    {
                        record.standbys.clone_from(&cluster.sync.standbys);
                    }
                }
            }
            Self::ClearUnparsableSync if turn.reason == Reason::ConfirmingSync => {
                let Dcs::Seen(cluster) = &turn.observation.dcs else { return };
                for action in &mut turn.actions {
                    if let Action::Write(Write::WriteSync { record, .. }) = action {
                        record.leader.clone_from(&cluster.sync.leader);
                    }
                }
            }
            Self::StartDiverged => {
                for action in &mut turn.actions {
                    if let Action::Rewind(leader) | Action::Clone(leader) = action {
                        *action = Action::Start(StartAs::Standby(Some(leader.clone())));
                    }
                }
            }
            Self::ReleaseBeforeStop => {
                if matches!(turn.reason, Reason::HandingOver { .. }) {
                    turn.actions.push_front(Action::Write(Write::ReleaseLeadership { version: 0 }));
                }
            }
            Self::DetachAfter if matches!(turn.reason, Reason::Evicting { .. }) => {
                turn.actions.push_back(Action::Follow(None));
            }
            Self::IgnorePendingAddition if matches!(turn.reason, Reason::AddingSyncStandby { .. }) => {
                add_without_record(turn);
            }
            Self::FreezeMemberSlots => {
                let Dcs::Seen(cluster) = &turn.observation.dcs else { return };
                for action in &mut turn.actions {
                    if let Action::AdvanceSlots(slots) = action {
                        slots.retain(|slot, _| cluster.permanent_member_slots().all(|it| it != slot));
                    }
                }
            }
            Self::RecreateInvalidatedSlots => recreate_invalidated(turn),
            Self::CreateUnlistedSlots => {
                for action in &mut turn.actions {
                    if let Action::TryLogicalSlots(slots) = action {
                        *action = Action::CreateLogicalSlots(std::mem::take(slots));
                    }
                }
            }
            Self::AbstainInPause if matches!(&turn.observation.dcs, Dcs::Seen(it) if it.settings().pause) => {
                turn.actions.retain(|action| *action != Action::Follow(None));
            }
            Self::StayWithoutUpstream => {
                if matches!((&turn.observation.dcs, &turn.reason), (Dcs::Silent { .. }, Reason::Redirecting { .. })) {
                    turn.reason = Reason::SilentWaiting;
                    turn.actions.clear();
                }
            }
            Self::NoPlaceholders => turn.actions.retain(|action| !matches!(action, Action::CreatePlaceholders(_))),
            Self::ConsumersRunAhead => turn.actions.retain(|action| !matches!(action, Action::SetAwaitedSlots(_))),
            Self::NoSlotSync => {
                turn.actions.retain(|action| !matches!(action, Action::SetSlotSync(_)));
                if turn.observation.postgres.standby().is_some_and(|standby| standby.slots.sync_enabled) {
                    turn.actions.push_back(Action::SetSlotSync(false));
                }
            }
            Self::SkipRestoreReservation => {
                for action in &mut turn.actions {
                    if let Action::Write(Write::UpdateRestore { reserve, .. }) = action {
                        *reserve = None;
                    }
                }
            }
            Self::KeepInterruptedRestore => turn.actions.retain(|action| {
                !matches!(action, Action::Write(Write::UpdateRestore { record, .. }) if record.phase.is_over())
            }),
            Self::ForgetOrders => memory.order = None,
            Self::NameStandbysLate if turn.reason != Reason::Promoting && turn.observation.postgres.standby().is_some() => {
                turn.actions.retain(|action| !matches!(action, Action::SetSyncNames(_)));
            }
            Self::KeepWaiver => keep_waiver(turn),
            Self::PromoteWithoutFetch => memory.candidate.wal_fetch = None,
            Self::ForgetMembers => {
                if let Some(known) = &mut memory.known {
                    known.members.clear();
                }
            }
            Self::ForgetRecord => {
                turn.actions.retain(|action| !matches!(action, Action::Write(Write::RecordCluster { .. })));
            }
            Self::ForgetHistory => {
                turn.actions.retain(|action| !matches!(action, Action::Write(Write::WriteHistory { .. })));
            }
            Self::ForgetElectorate => {
                turn.actions.retain(|action| !matches!(action, Action::Write(Write::WriteFailsafe { .. })));
            }
            Self::KeepRequest => {
                turn.actions.retain(|action| !matches!(action, Action::Write(Write::ClearFailover { .. })));
            }
            Self::RemoveSyncLate => {
                if let Reason::RemovingSyncStandby { .. } = turn.reason {
                    turn.actions = [Action::SetSyncNames(String::new())].into();
                }
            }
            _ => {}
        }
    }

    /// Changes what a member writes.
    pub(crate) fn spoil(self, write: &mut Transaction) {
        let writes = |znode: Znode| write.steps.iter().any(|step| *step.znode() == znode);
        if self == Self::RecordRestoreAlone && writes(Znode::Restore) && writes(Znode::History) {
            write.steps.retain(|step| matches!(step.znode(), Znode::Epoch | Znode::Restore));
        }
        for step in &mut write.steps {
            match step {
                Step::Set { znode: Znode::Status, data, .. } if self == Self::RenewWithoutPositions => {
                    let status = Status::parse(data).unwrap_or_default();
                    *data = Status { slots: BTreeMap::new(), ..status }.render().into();
                }
                _ => {}
            }
        }
    }
}

/// As if every walsender had the setting that a query shows.
fn show_as_applied(primary: &mut Primary) {
    let form = if matches!(StandbyNames::parse(&primary.sync_names), StandbyNames::Of(SyncMethod::First, ..)) {
        SyncMethod::First
    } else {
        SyncMethod::Any
    };
    for sender in &mut primary.senders {
        let named = primary.sync_names.contains(&format!("\"{}\"", sender.name));
        sender.named = named.then_some(form);
    }
}

/// Postgres is told of more standbys in the place of the record that asks candidates for more votes.
fn add_without_record(turn: &mut Turn) {
    let Dcs::Seen(cluster) = &turn.observation.dcs else { return };
    for action in &mut turn.actions {
        if let Action::Write(Write::WriteSync { record, .. }) = action
            && record.quorum > cluster.sync.quorum
            && !cluster.sync.standbys.is_empty()
        {
            let streams = record.standbys.iter().filter_map(|name| cluster.members.get(name)?.stream.clone());
            let count = record.standbys.len() - record.quorum;
            *action = Action::SetSyncNames(StandbyNames::Of(SyncMethod::Any, count, streams.collect()).render());
        }
    }
}

/// Orders a new slot in place of each permanent logical slot that is invalidated on a primary.
fn recreate_invalidated(turn: &mut Turn) {
    let (Dcs::Seen(cluster), Some(primary)) = (&turn.observation.dcs, turn.observation.postgres.primary()) else {
        return;
    };
    let mut slots = cluster.settings().slots.clone();
    slots.retain(|name, _| primary.slots.logical.get(name).is_some_and(|slot| slot.invalidated));
    if !slots.is_empty() {
        turn.actions.extend([Action::DropSlots(slots.keys().cloned().collect()), Action::CreateLogicalSlots(slots)]);
    }
}

/// [`Mutant::KeepWaiver`].
fn keep_waiver(turn: &mut Turn) {
    let Dcs::Seen(cluster) = &turn.observation.dcs else { return };
    for action in &mut turn.actions {
        if let Action::Write(Write::WriteSync { record, .. }) = action {
            record.alone |= cluster.sync.alone;
        }
    }
}
