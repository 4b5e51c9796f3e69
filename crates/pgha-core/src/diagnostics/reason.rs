//! The reasons for a member's decisions: one table of codes and messages for the log, the REST API and the metrics.

#![expect(clippy::doc_markdown, reason = "the documentation of a reason is its message for operators")]
#![expect(missing_docs, reason = "the fields of a reason are named in its text")]

use std::fmt;

use crate::observation::{Closed, Disk, JobKind, Refusal, Shortage};
use crate::postgres::version::PgVersion;
use crate::types::lsn::Lsn;
use crate::types::name::{NodeName, SystemId};
use crate::types::upstream::Upstream;
use crate::wire::{Unreachable, UpgradePhase};

/// How much attention a reason needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// Normal operation.
    Info,
    /// An operation is in progress.
    Notice,
    /// An operator should investigate.
    Warning,
}

macro_rules! reasons {
    ($($(#[$doc:meta])* $variant:ident $({ $($field:ident: $type:ty),* })? = $code:literal, $severity:ident, $text:literal;)*) => {
        /// The outcome of one decision.
        #[derive(Debug, Clone, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Reason {
            $($(#[$doc])* #[doc = ""] #[doc = $text] $variant $({ $($field: $type),* })?,)*
        }

        impl Reason {
            /// The stable identifier for metrics and scripts.
            pub fn code(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $code,)*
                }
            }

            /// How much attention the reason needs.
            pub fn severity(&self) -> Severity {
                match self {
                    $(Self::$variant { .. } => Severity::$severity,)*
                }
            }

            /// Every code, severity and text, in the order of this file.
            pub const TABLE: &'static [(&'static str, Severity, &'static str)] =
                &[$(($code, Severity::$severity, $text),)*];
        }

        impl fmt::Display for Reason {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$variant $({ $($field),* })? => write!(f, $text),)*
                }
            }
        }
    };
}

reasons! {
    /// Leader.
    Leading = "leading", Info, "running as the primary with a valid lease";
    /// Leader.
    LeadingAlone = "leading_alone", Warning, "running as the primary without a synchronous standby: commits are stored on this host only";
    /// Leader.
    CommitsWait = "commits_wait", Warning, "running as the primary without a synchronous standby: commits are blocked until there is one, or until an operator runs `pghactl continue-alone`";
    /// Leader.
    AwaitingRenewal = "awaiting_renewal", Warning, "holding the leader lock, but the lease is not valid or ZooKeeper has only just reconnected: waiting for a renewal";
    /// Leader.
    PreparingCluster = "preparing_cluster", Notice, "creating pgha's roles in the new cluster";
    /// Leader.
    ReplayingArchive = "replaying_archive", Notice, "restoring the cluster from the archive: replaying WAL";
    /// Leader.
    RecordingCluster = "recording_cluster", Notice, "recording the system identifier of the new cluster";
    /// Leader.
    RecordingHistory = "recording_history", Notice, "recording the new timeline in the cluster's history";
    /// Leader.
    RecordingFailsafe = "recording_failsafe", Notice, "recording the member list for failsafe mode";
    /// Leader.
    AddingSyncStandby { names: String } = "adding_sync_standby", Notice, "recording {names} as synchronous: it has caught up, and commits wait for it";
    /// Leader.
    RemovingSyncStandby { names: String } = "removing_sync_standby", Notice, "removing {names} from the synchronous standbys";
    /// Leader.
    ChangingQuorum { quorum: usize } = "changing_quorum", Notice, "recording a quorum of {quorum}: a promotion needs that many other standbys to confirm that they are not ahead";
    /// Leader.
    ChangingSyncNames { awaited: String } = "changing_sync_names", Notice, "setting synchronous_standby_names: commits wait for {awaited}";
    /// Leader.
    ClaimingSync = "claiming_sync", Notice, "recording this member as the primary in the synchronous replication state";
    /// Leader.
    ConfirmingSync = "confirming_sync", Notice, "ZooKeeper did not confirm the last change of the synchronous replication state: writing it again";
    /// Leader.
    ReleasingAgain = "releasing_again", Notice, "ZooKeeper did not confirm the release of the leader lock: releasing it again";
    /// Leader.
    WaitingForSync = "waiting_for_sync", Info, "running as the primary; waiting for all PostgreSQL processes to apply the new synchronous_standby_names";
    /// Leader.
    AwaitingStandbys = "awaiting_standbys", Notice, "running as the primary; waiting for the synchronous standbys to reconnect after a disturbance";
    /// Leader.
    CatchingUpSync = "catching_up_sync", Info, "running as the primary; waiting for the new synchronous standby to receive all earlier commits";
    /// Leader.
    AwaitingReplay { standby: NodeName, megabytes: u64 } = "awaiting_replay", Notice, "running as the primary; the switchover is waiting for {standby} to replay {megabytes} MB of WAL";
    /// Leader.
    AwaitingRewind { member: NodeName } = "awaiting_rewind", Notice, "running as the primary; the switchover is waiting for pg_rewind on {member}";
    /// Leader.
    FailingOverForLogins { why: String } = "failing_over_for_logins", Warning, "new clients cannot log in: stopping PostgreSQL to fail over to a healthy standby; error: {why}";
    /// Any role.
    RestartingForLogins { why: String } = "restarting_for_logins", Warning, "new clients cannot log in: restarting PostgreSQL; error: {why}";
    /// Standby.
    RestartingInUnit = "restarting_in_unit", Warning, "PostgreSQL was started outside its systemd unit: restarting it";
    /// Leader.
    StoppingUnreachable { why: Unreachable } = "stopping_unreachable", Warning, "stopping this primary to hand over, because {why}";
    /// Leader.
    SeekingSuccessor { why: String } = "seeking_successor", Warning, "waiting for a standby to get all of this member's WAL, because {why}";
    /// Leader.
    NamingSuccessor { successor: NodeName } = "naming_successor", Warning, "{successor} has all of this member's WAL: releasing the leader lock";
    /// Leader.
    HandingOver { to: String } = "handing_over", Notice, "shutting PostgreSQL down for a switchover to {to}";
    /// Leader.
    HandedOver = "handed_over", Notice, "PostgreSQL has shut down cleanly: releasing the leader lock";
    /// Leader.
    SwitchoverRefused { why: String } = "switchover_refused", Warning, "switchover refused: {why}";
    /// Leader.
    SwitchoverDone = "switchover_done", Notice, "the switchover is complete: clearing the request";
    /// Leader.
    CrashedHandingOver = "crashed_handing_over", Warning, "PostgreSQL crashed and a synchronous standby is ready: releasing the leader lock";
    /// Leader.
    CrashedRestarting = "crashed_restarting", Warning, "PostgreSQL crashed and no synchronous standby is ready: restarting it";
    /// Leader.
    StartOverdue = "start_overdue", Warning, "PostgreSQL did not start within primary_start_timeout: releasing the leader lock";
    /// Leader.
    StopOverdue = "stop_overdue", Warning, "PostgreSQL did not stop within primary_stop_timeout: killing it; the standbys have every acknowledged commit";
    /// Leader.
    StartingToLead = "starting_to_lead", Notice, "holding the leader lock: starting PostgreSQL as a standby before the promotion";
    /// Leader.
    FetchingWal = "fetching_wal", Notice, "holding the leader lock: fetching any further WAL that another standby has, so that it need not be rewound";
    Promoting = "promoting", Notice, "holding the leader lock: promoting";
    /// Leader.
    GuardMissing = "guard_missing", Warning, "not promoting: pgha-guard is not responding";
    /// Leader.
    WatchdogRequired = "watchdog_required", Warning, "cannot be the primary: watchdog.mode is required, and the watchdog is unavailable";
    /// Leader.
    CannotLead { why: String } = "cannot_lead", Warning, "releasing the leader lock: {why}";
    /// Leader.
    Bootstrapping = "bootstrapping", Notice, "bootstrapping the cluster with initdb, or from the latest backup";
    /// Leader.
    FirstStart = "first_start", Notice, "starting PostgreSQL as the first primary of the cluster";
    /// Leader.
    Restarting = "restarting", Notice, "restarting PostgreSQL as requested";
    /// Any role.
    RestartRefused { why: String } = "restart_refused", Warning, "restart refused: {why}";
    /// Leader.
    PostgresUnresponsive { why: String } = "postgres_mute", Warning, "PostgreSQL is not responding to queries: {why}";
    /// Any role.
    PostgresRefuses { refusal: Refusal } = "postgres_refuses", Warning, "PostgreSQL serves its existing sessions but refuses the agent's connection: {refusal}; taking no action";
    /// Leader.
    Reowning = "reowning", Notice, "the agent restarted within its lease: moving the leader lock to its new ZooKeeper session";
    /// Leader.
    RestoringEpoch = "restoring_epoch", Warning, "the znode pgha/epoch was deleted: acquiring the leader lock again to restore it";
    /// Leader.
    FormerSession = "former_session", Info, "an earlier session of this member holds the leader lock: waiting for it to expire";
    /// Leader.
    DroppingStaleLock = "dropping_stale_lock", Notice, "removing a leader lock that this member held before it restarted";

    /// Fencing.
    LeaseOver = "lease_over", Warning, "the lease has expired: fencing PostgreSQL";
    /// Fencing.
    Frozen = "frozen", Warning, "the lease has expired: PostgreSQL is frozen, and its sessions wait until the lease is renewed or another member takes over";
    /// Fencing.
    Thawing = "thawing", Notice, "the lease is valid again: thawing PostgreSQL";
    /// Fencing.
    Deposed { by: NodeName } = "deposed", Warning, "{by} is now the leader: fencing PostgreSQL";
    /// Fencing.
    StandingDown = "standing_down", Notice, "PostgreSQL no longer accepts writes: disarming the watchdog and the guard";
    /// ZooKeeper outage.
    SilentLeading = "silent_leading", Warning, "ZooKeeper is unreachable: running as the primary until the lease expires";
    /// ZooKeeper outage.
    Failsafe = "failsafe", Warning, "ZooKeeper is unreachable: running as the primary while all members confirm it (failsafe mode)";
    /// ZooKeeper outage.
    SilentWaiting = "silent_waiting", Warning, "ZooKeeper is unreachable: taking no action";
    /// ZooKeeper outage.
    SilentRestarting = "silent_restarting", Warning, "ZooKeeper is unreachable, and PostgreSQL crashed while the lease is valid: restarting it";
    /// ZooKeeper outage.
    SilentStarting = "silent_starting", Warning, "ZooKeeper is unreachable: starting PostgreSQL read-only";

    /// Standby.
    Following { leader: Upstream } = "following", Info, "streaming from {leader}";
    /// Standby.
    Replaying = "replaying", Info, "replaying WAL from the archive (tag nostream)";
    /// Standby.
    ReplayingDelayed = "replaying_delayed", Info, "delayed standby: replaying WAL from its disk or the archive";
    /// Standby.
    RestartingForTimeline = "restarting_for_timeline", Notice, "delayed standby: restarting PostgreSQL to follow the cluster's new timeline";
    /// Standby.
    DelayedStandbyKept { why: String } = "delayed_standby_kept", Warning, "this delayed standby cannot follow the cluster, and keeps its data until `pghactl reinit`: {why}";
    /// Standby.
    CopyingSlots { leader: Upstream } = "copying_slots", Notice, "copying logical slots from {leader}; this restarts PostgreSQL";
    /// Standby.
    RestartingForSlots = "restarting_for_slots", Notice, "restarting PostgreSQL to turn the synchronization of its failover slots on or off";
    /// Standby.
    Redirecting { leader: Upstream } = "redirecting", Notice, "changing the upstream to {leader}";
    /// Standby.
    NotStreaming { leader: Upstream } = "not_streaming", Warning, "running, but not streaming from {leader}";
    /// Standby.
    GivingUpStreaming { leader: Upstream } = "giving_up_streaming", Warning, "{leader} is reachable, but no WAL has arrived for too long: stopping to rewind or reinitialize";
    /// Standby.
    GivingUpStarting { times: u32, why: String } = "giving_up_starting", Warning, "PostgreSQL exited {times} times because of errors in its data directory: rewinding or reinitializing; last error: {why}";
    /// Standby.
    GivingUpUnresponsive { why: String } = "giving_up_mute", Warning, "PostgreSQL keeps reporting corrupt data: stopping to rewind or reinitialize; last error: {why}";
    /// Standby.
    Diverged { leader: Upstream } = "diverged", Warning, "the local WAL has diverged from {leader}: stopping to rewind";
    /// Standby.
    RestartingToReplay { shortage: Shortage } = "restarting_to_replay", Notice, "WAL replay is paused because {shortage}: restarting PostgreSQL with the primary's value";
    /// Standby.
    Starting = "starting", Info, "PostgreSQL is starting";
    /// Standby.
    StandbyClosed { why: Closed } = "standby_closed", Notice, "the standby can be promoted, but serves no queries while {why}";
    /// Rejoin.
    RejoinStart { leader: Upstream } = "rejoin_start", Notice, "starting as a standby of {leader}; no rewind is needed";
    /// Rejoin.
    RejoinRewind { leader: Upstream } = "rejoin_rewind", Notice, "the timeline has diverged from {leader}: running pg_rewind";
    /// Rejoin.
    RejoinClone { leader: Upstream } = "rejoin_clone", Notice, "cloning from {leader}";
    /// Rejoin.
    DataKept = "data_kept", Warning, "this member needs a new base backup, but its data directory is protected until the adoption is finished: run `pghactl reinit` to replace it";
    /// Rejoin.
    WaitingForHistory { leader: Upstream } = "waiting_for_history", Info, "waiting for {leader} to record its timeline";
    /// Rejoin.
    WaitingForCheckpoint { leader: Upstream } = "waiting_for_checkpoint", Info, "waiting for the first checkpoint after the promotion of {leader}";
    /// If its source stops, `pg_rewind` leaves a data directory that only a clone repairs.
    RewindDeferred { leader: Upstream } = "rewind_deferred", Info, "pg_rewind waits for the end of the switchover that would stop {leader}";
    /// Rejoin.
    WaitingForLeader { leader: Upstream } = "waiting_for_leader", Info, "waiting for {leader} to run as the primary or standby leader";
    /// Rejoin.
    DroppingOldData = "dropping_old_data", Notice, "removing a replaced data directory, or the remains of an interrupted clone";
    /// Rejoin.
    Reinitializing = "reinitializing", Notice, "stopping PostgreSQL to reinitialize it as requested";

    /// No leader.
    TakingLeadership = "taking_leadership", Notice, "no leader, and no member has more WAL: acquiring the leader lock";
    /// A leader that misses renewals.
    DoubtingLeader { leader: NodeName } = "doubting_leader", Notice, "{leader} has missed a lease renewal: probing it";
    /// A leader that has missed renewals.
    LeftLeader { leader: NodeName } = "left_leader", Warning, "disconnected from {leader}, which missed a lease renewal: waiting for a renewal or for the lease to expire";
    /// No leader.
    Evicting { leader: NodeName } = "evicting", Notice, "{leader} has not renewed its lease, and no member has more WAL: taking over the leader lock";
    /// No leader.
    RetakingLeadership = "retaking_leadership", Warning, "the leader lock disappeared while the lease is valid: acquiring it again";
    /// No leader.
    TakingToBootstrap = "taking_to_bootstrap", Notice, "the cluster is not initialized: acquiring the leader lock to bootstrap it";
    /// No leader.
    LeadingAgain = "leading_again", Warning, "ZooKeeper has lost the cluster's data: acquiring the leader lock as the last primary, or as requested by an operator";
    /// No leader.
    RecordsLost { awaited: String } = "records_lost", Warning, "ZooKeeper has lost the cluster's data: waiting for {awaited}, which may have more commits; if no primary appears, promote the most advanced member with `pghactl failover`";
    /// No leader.
    AskingPeers = "asking_peers", Notice, "no leader: querying the WAL positions of the other members";
    /// No leader.
    Detaching = "detaching", Notice, "no leader: disconnecting from the former primary before voting";
    /// No leader.
    PeerAhead { peer: NodeName } = "peer_ahead", Info, "no leader; {peer} has more WAL";
    /// No leader.
    PeerPreferred { peer: NodeName } = "peer_preferred", Info, "no leader; {peer} has as much WAL, and a higher failover_priority or less WAL to replay";
    /// No leader.
    Promised { to: NodeName } = "promised", Warning, "no leader in ZooKeeper; this member has promised {to} not to take over (failsafe mode)";
    /// No leader.
    JustBooted = "just_booted", Info, "no leader; this host has just booted, and waits for any failsafe promise from before the boot to expire";
    /// No leader.
    NotInFailsafe = "not_in_failsafe", Warning, "no leader; the last primary may be running in failsafe mode, and this member is not on its list; if that primary is down, use `pghactl failover`";
    /// No leader.
    AwaitingLapse { leader: String } = "awaiting_lapse", Warning, "no leader, but {leader} did not release the lock: waiting for its lease to expire";
    /// No leader.
    NoQuorum { votes: usize, needed: usize } = "no_quorum", Warning, "no leader; only {votes} of the required {needed} other members have confirmed that they are not ahead";
    /// No leader.
    NotSynchronous = "not_synchronous", Info, "no leader; this member was not a synchronous standby and may lack commits";
    /// No leader.
    LacksConfirmed { confirmed: Lsn } = "lacks_confirmed", Warning, "no leader; this member is behind {confirmed}, which it had confirmed: it is still replaying, or its data was replaced by an older copy";
    /// No leader.
    TooFarBehind = "too_far_behind", Warning, "no leader; this member's lag exceeds maximum_lag_on_failover";
    /// No leader.
    StaleTimeline = "stale_timeline", Warning, "no leader; this member's timeline is older than the cluster's";
    /// No leader.
    NoFailoverTag = "nofailover_tag", Info, "no leader; this member has the tag nofailover";
    /// No leader.
    ReplayPaused { shortage: Shortage } = "replay_paused", Warning, "no leader; WAL replay is paused because {shortage}: PostgreSQL needs a restart before it can be promoted";
    /// No leader.
    LoginsFail { why: String } = "logins_fail", Warning, "no leader; this member is not a candidate, because new clients cannot log in to it: {why}";
    /// No leader.
    PromotionBlocked { why: String } = "promotion_blocked", Warning, "no leader; this member is not a candidate, because its promotion would fail: {why}";
    /// No leader.
    Unreachable { why: Unreachable } = "unreachable", Warning, "no leader; this member is not a candidate, because {why}";
    /// No leader.
    OtherCandidate { candidate: NodeName } = "other_candidate", Info, "no leader; {candidate} is the requested candidate";
    /// No leader.
    AwaitingSuccessor = "awaiting_successor", Info, "released the leader lock: waiting for another member to acquire it";
    /// No leader.
    StartingUnled = "starting_unled", Notice, "no leader: starting PostgreSQL read-only to become a failover candidate";
    /// No leader.
    WaitingForCluster = "waiting_for_cluster", Info, "waiting for another member to bootstrap the cluster";
    /// No leader.
    AwaitingAdoptedData = "awaiting_adopted_data", Info, "waiting for the member that has the data directory of the adopted primary";

    /// Restore.
    StoppingForRestore { member: NodeName } = "stopping_for_restore", Notice, "stopping PostgreSQL and releasing the leader lock, so that the restored copy on {member} becomes the primary";
    /// Restore.
    AwaitingRestore { member: NodeName } = "awaiting_restore", Notice, "no leader; {member} is about to acquire the leader lock for its restored copy";
    /// Restore.
    TakingToRestore = "taking_to_restore", Notice, "acquiring the leader lock for the restored copy";
    /// Restore.
    InstallingCopy = "installing_copy", Notice, "replacing the data directory with the restored copy";
    /// Restore.
    StartingRestored = "starting_restored", Notice, "recording the timeline of the restored copy, and starting it as the primary";
    /// Restore.
    RestoreCanceled { why: String } = "restore_canceled", Warning, "the restore is canceled: {why}";
    /// Restore.
    RestoreInterrupted = "restore_interrupted", Warning, "the restore was interrupted after the copy had replaced the data directory: waiting to resume it, or for another primary to clone from";
    /// Restore.
    StoppingAfterRestore = "stopping_after_restore", Notice, "the cluster was restored: stopping PostgreSQL to follow the new timeline";
    /// Restore.
    AbandonedData = "abandoned_data", Warning, "no leader; the cluster was restored, and this member's data is from before: waiting for a primary to follow; `pghactl failover` to this member would undo the restore";
    /// Major upgrade.
    Upgrading { phase: UpgradePhase } = "upgrading", Notice, "major upgrade: {phase}";
    /// Major upgrade.
    UpgradeCanceled { why: String } = "upgrade_canceled", Warning, "the major upgrade is canceled: {why}";
    /// Major upgrade.
    UndoingUpgrade = "undoing_upgrade", Notice, "returning to the data directory from before the major upgrade";
    /// Major upgrade.
    SwitchingVersion = "switching_version", Notice, "restarting the agent for the converted data directory";
    /// Major upgrade.
    AdmittingClients = "admitting_clients", Notice, "admitting clients to the new major version";
    /// Major upgrade.
    UpgradeReserve { version: PgVersion } = "upgrade_reserve", Notice, "keeping the data of PostgreSQL {version} as the way back, until `pgha-install upgrade --major --finish`";
    /// Major upgrade.
    OtherVersion = "other_version", Warning, "this member's major version is not the cluster's: waiting for a primary to clone from, or for `pghactl reinit`";
    /// Major upgrade.
    AbandoningVersion = "abandoning_version", Notice, "changing to the cluster's major version, to be recloned";
    /// Any role.
    Busy { job: JobKind } = "busy", Info, "in progress: {job}";
    /// Any role.
    JobStuck { job: JobKind } = "job_stuck", Warning, "blocked: {job} was canceled, but is still waiting for the disk";
    /// Any role.
    BackingOff { job: JobKind, why: String } = "backing_off", Warning, "waiting to retry: {job} failed: {why}";
    /// Any role.
    SystemIdMismatch { mine: SystemId, cluster: SystemId } = "system_id_mismatch", Warning, "the data directory belongs to another cluster (system identifier {mine}, expected {cluster}): taking no action; move it away to clone this member";
    /// Any role.
    DiskFailing { disk: Disk } = "disk_failing", Warning, "cannot be the primary: the disk of the data directory {disk}";
    /// Any role.
    DuplicateName { at: String } = "duplicate_name", Warning, "another agent uses the same member name ({at}): taking no action; rename one of them";
    /// Any role.
    DataUnusable { why: String } = "data_unusable", Warning, "the data directory is unusable: {why}";
    /// Any role.
    Paused = "paused", Info, "automatic failover is paused: taking no action";
    /// Standby cluster.
    StandbyLeading { source: Upstream } = "standby_leading", Info, "running as the standby leader: streaming from {source}";
    /// Standby cluster.
    AwaitingSource { why: String } = "awaiting_source", Warning, "the standby leader has no source to follow: {why}";
    /// Standby cluster.
    SourceDiverged { why: String } = "source_diverged", Warning, "not following the source, because {why}; `pgha-install site rejoin` rewinds this site";
    /// Standby cluster.
    SiteFenced = "site_fenced", Warning, "the other site has been promoted, so this one is read-only and keeps its data; `pgha-install site rejoin` makes it a standby cluster";
    /// Standby cluster.
    LeavingStandbyLead { why: String } = "leaving_standby_lead", Notice, "releasing the leader lock to another standby: {why}";
    /// Standby cluster.
    TakingStandbyLead = "taking_standby_lead", Notice, "taking the leader lock of the standby cluster";
    /// Standby cluster.
    PromotingSite = "promoting_site", Notice, "making this site the primary site";
    /// Either site.
    RecordingSite = "recording_site", Notice, "recording the state of this site";
    /// Primary site.
    DemotingSite { to: NodeName } = "demoting_site", Notice, "site switchover: shutting down, and handing over to {to}";
    /// Primary site.
    DemotionCanceled { why: String } = "demotion_canceled", Warning, "the site switchover is canceled: {why}";
    /// Primary site.
    CheckingOtherSite = "checking_other_site", Notice, "checking that the other site has not been promoted";
    /// Primary site.
    SiteSuperseded = "site_superseded", Warning, "this is no longer the primary site: fencing it";
    /// Any role.
    ShuttingDown = "shutting_down", Notice, "stopping PostgreSQL before the agent exits";
    /// Any role.
    ShutDown = "shut_down", Notice, "PostgreSQL is stopped: the agent is exiting";
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn codes_are_unique() {
        let codes: BTreeSet<_> = Reason::TABLE.iter().map(|row| row.0).collect();
        assert_eq!(codes.len(), Reason::TABLE.len());
    }

    /// `docs/reference/reasons.md` is generated from the table above; `PGHA_BLESS=1` regenerates it.
    #[test]
    fn the_documentation_is_up_to_date() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/reasons.md");
        let mut text = String::from(
            "# Reasons\n\n\
             Each iteration of an agent's loop ends with a reason. Its code appears in `GET /pgha`, in the metric `pgha_reason`\n\
             and in the log; `pghactl why` and `systemctl status` show its message. *Info* is normal operation, *Notice* is an\n\
             operation in progress, and *Warning* needs attention.\n\n\
             Generated from `crates/pgha-core/src/diagnostics/reason.rs`.\n\n\
             | Code | Severity | Message |\n\
             |---|---|---|\n",
        );
        for (code, severity, sentence) in Reason::TABLE {
            text.push_str(&format!("| `{code}` | {severity:?} | {sentence} |\n"));
        }
        #[expect(clippy::disallowed_methods, reason = "a test of a file")]
        {
            if option_env!("PGHA_BLESS").is_some() {
                std::fs::write(path, &text).unwrap();
            }
            assert_eq!(std::fs::read_to_string(path).unwrap_or_default(), text, "run the tests with PGHA_BLESS=1");
        }
    }

    #[test]
    fn texts_name_their_fields() {
        let reason = Reason::Deposed { by: NodeName::try_from("db2").unwrap() };
        assert_eq!(reason.to_string(), "db2 is now the leader: fencing PostgreSQL");
        assert_eq!(reason.code(), "deposed");
    }
}
