//! Why a member does what it does: the single source of log lines, REST fields and metric labels.

#![expect(clippy::doc_markdown, reason = "the documentation of a reason is its sentence, for operators")]
#![expect(missing_docs, reason = "the fields of a reason are named in its text")]

use std::fmt;

use crate::lsn::Lsn;
use crate::name::{NodeName, SystemId};
use crate::observation::{Disk, JobKind, Refusal, Shortage};

/// How much a reason matters to the operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// The cluster is as it should be.
    Info,
    /// Something changes.
    Notice,
    /// Somebody should look.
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
            /// A stable word for metrics and scripts.
            pub fn code(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $code,)*
                }
            }

            /// How much it matters.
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
    Leading = "leading", Info, "I am the primary and my lease holds";
    /// Leader.
    LeadingAlone = "leading_alone", Warning, "I am the primary and my lease holds; no standby is synchronous: what is committed is on this host alone";
    /// Leader.
    CommitsWait = "commits_wait", Warning, "I am the primary and my lease holds; no standby is synchronous, and commits wait until one is (synchronous_mode_strict)";
    /// Leader.
    AwaitingRenewal = "awaiting_renewal", Warning, "the leadership is mine, but my lease does not hold, or ZooKeeper has only just answered again: doing nothing before that is settled";
    /// Leader.
    PreparingCluster = "preparing_cluster", Notice, "the new cluster runs: creating the roles that its members need";
    /// Leader.
    ReplayingArchive = "replaying_archive", Notice, "the cluster comes back from its archive: replaying its WAL";
    /// Leader.
    RecordingCluster = "recording_cluster", Notice, "the new cluster is complete: recording its identity";
    /// Leader.
    RecordingHistory = "recording_history", Notice, "recording the new timeline in the cluster's history";
    /// Leader.
    RecordingFailsafe = "recording_failsafe", Notice, "recording which members may lead, for failsafe mode";
    /// Leader.
    AddingSyncStandby { names: String } = "adding_sync_standby", Notice, "recording {names} as synchronous: Postgres waits for it and it has everything";
    /// Leader.
    RemovingSyncStandby { names: String } = "removing_sync_standby", Notice, "striking {names} off the synchronous standbys before Postgres stops waiting";
    /// Leader.
    ChangingQuorum { quorum: usize } = "changing_quorum", Notice, "recording that a standby may take over once {quorum} others are not ahead of it";
    /// Leader.
    ChangingSyncNames { awaited: String } = "changing_sync_names", Notice, "setting synchronous_standby_names: commits wait for {awaited}";
    /// Leader.
    ClaimingSync = "claiming_sync", Notice, "recording myself as the primary whose standbys count as synchronous";
    /// Leader.
    ConfirmingSync = "confirming_sync", Notice, "an earlier change of the synchronous record was not answered: writing the record again, so that it cannot come late";
    /// Leader.
    ReleasingAgain = "releasing_again", Notice, "my release of the leadership was not answered: releasing it again";
    /// Leader.
    WaitingForSync = "waiting_for_sync", Info, "I am the primary; waiting until every Postgres process has taken the new synchronous_standby_names";
    /// Leader.
    CatchingUpSync = "catching_up_sync", Info, "I am the primary; waiting until the standby has everything committed before it became synchronous";
    /// Leader.
    AwaitingReplay { standby: NodeName, megabytes: u64 } = "awaiting_replay", Notice, "I am the primary; the handover waits until {standby} has caught up: {megabytes} MB of WAL left to replay";
    /// Leader.
    FailingOverForLogins { why: String } = "failing_over_for_logins", Warning, "new clients cannot log in: stopping Postgres so that a healthy standby takes over; the error: {why}";
    /// Anywhere.
    RestartingForLogins { why: String } = "restarting_for_logins", Warning, "new clients cannot log in: restarting Postgres; the error: {why}";
    /// Leader.
    HandingOver { to: String } = "handing_over", Notice, "stopping Postgres cleanly to hand over to {to}";
    /// Leader.
    HandedOver = "handed_over", Notice, "Postgres is stopped cleanly: releasing the leadership";
    /// Leader.
    SwitchoverRefused { why: String } = "switchover_refused", Warning, "not switching over: {why}";
    /// Leader.
    SwitchoverDone = "switchover_done", Notice, "the requested switchover is done: clearing the request";
    /// Leader.
    CrashedHandingOver = "crashed_handing_over", Warning, "Postgres died; a synchronous standby is ready: releasing the leadership to it";
    /// Leader.
    CrashedRestarting = "crashed_restarting", Warning, "Postgres died and no synchronous standby is ready: restarting it in place";
    /// Leader.
    StartOverdue = "start_overdue", Warning, "Postgres has not come back within primary_start_timeout: letting another member take over";
    /// Leader.
    StopOverdue = "stop_overdue", Warning, "Postgres has not stopped within primary_stop_timeout: killing it; its standbys have everything";
    /// Leader.
    StartingToLead = "starting_to_lead", Notice, "I hold the leadership: starting Postgres read-only, to be promoted";
    /// Leader.
    Promoting = "promoting", Notice, "I hold the leadership: promoting";
    /// Leader.
    GuardMissing = "guard_missing", Warning, "not promoting: the guard process (pgha-guard) does not answer";
    /// Leader.
    WatchdogRequired = "watchdog_required", Warning, "not leading: watchdog.mode is required and the watchdog cannot be used";
    /// Leader.
    CannotLead { why: String } = "cannot_lead", Warning, "giving the leadership up: {why}";
    /// Leader.
    Bootstrapping = "bootstrapping", Notice, "making the cluster: anew, or from the backups in its archive";
    /// Leader.
    FirstStart = "first_start", Notice, "starting Postgres as the primary of a cluster that nobody else has data of";
    /// Leader.
    Restarting = "restarting", Notice, "restarting Postgres, as asked";
    /// Leader.
    PostgresUnresponsive { why: String } = "postgres_mute", Warning, "Postgres does not answer queries: {why}";
    /// Anywhere.
    PostgresRefuses { refusal: Refusal } = "postgres_refuses", Warning, "Postgres lives and serves the sessions that it has, and refuses mine: {refusal}; leaving it as it is until it lets me in";
    /// Leader.
    Reowning = "reowning", Notice, "the agent was restarted within its lease: taking the leadership over from the old session";
    /// Leader.
    RestoringEpoch = "restoring_epoch", Warning, "somebody deleted pgha/epoch: taking my own leadership anew to restore it";
    /// Leader.
    FormerSession = "former_session", Info, "a former session holds the leadership under my name; waiting until it expires";
    /// Leader.
    DroppingStaleLock = "dropping_stale_lock", Notice, "removing the leadership of my previous life";

    /// Fencing.
    LeaseOver = "lease_over", Warning, "the lease is over without a renewal: stopping Postgres at once";
    /// Fencing.
    Deposed { by: NodeName } = "deposed", Warning, "{by} is the leader now: stopping Postgres at once";
    /// Fencing.
    StandingDown = "standing_down", Notice, "Postgres accepts no writes any more: disarming watchdog and guard";
    /// Silence.
    SilentLeading = "silent_leading", Warning, "ZooKeeper does not answer; serving until the lease ends";
    /// Silence.
    Failsafe = "failsafe", Warning, "ZooKeeper does not answer; serving for as long as every member promises not to lead (failsafe mode)";
    /// Silence.
    SilentWaiting = "silent_waiting", Warning, "ZooKeeper does not answer; changing nothing";
    /// Silence.
    SilentRestarting = "silent_restarting", Warning, "ZooKeeper does not answer, and Postgres has died under my lease: restarting it";
    /// Silence.
    SilentStarting = "silent_starting", Warning, "ZooKeeper does not answer: starting Postgres read-only, so that it can be read";

    /// Standby.
    Following { leader: NodeName } = "following", Info, "streaming from {leader}";
    /// Standby.
    Replaying = "replaying", Info, "replaying from the archive, as the tag nostream asks";
    /// Standby.
    CopyingSlots { leader: NodeName } = "copying_slots", Notice, "copying the permanent logical slots that {leader} has and I lack; Postgres is restarted for it";
    /// Standby.
    Redirecting { leader: NodeName } = "redirecting", Notice, "following {leader}";
    /// Standby.
    NotStreaming { leader: NodeName } = "not_streaming", Warning, "running, but not streaming from {leader}";
    /// Standby.
    GivingUpStreaming { leader: NodeName } = "giving_up_streaming", Warning, "{leader} answers, but I have got no WAL for too long: stopping to rewind or copy";
    /// Standby.
    GivingUpStarting { times: u32, why: String } = "giving_up_starting", Warning, "Postgres has ended {times} times over its data: rewinding or copying; its last words: {why}";
    /// Standby.
    GivingUpUnresponsive { why: String } = "giving_up_mute", Warning, "Postgres runs, and has answered with nothing but damage for too long: stopping to rewind or copy; its words: {why}";
    /// Standby.
    Diverged { leader: NodeName } = "diverged", Warning, "my WAL has left the history of {leader}: stopping to rewind";
    /// Standby.
    RestartingToReplay { shortage: Shortage } = "restarting_to_replay", Notice, "replay is paused, because {shortage}: restarting Postgres with as much";
    /// Standby.
    Starting = "starting", Info, "Postgres is starting";
    /// Rejoin.
    RejoinStart { leader: NodeName } = "rejoin_start", Notice, "same history as {leader}: starting as its standby";
    /// Rejoin.
    RejoinRewind { leader: NodeName } = "rejoin_rewind", Notice, "history has parted from {leader}: rewinding";
    /// Rejoin.
    RejoinClone { leader: NodeName } = "rejoin_clone", Notice, "making a fresh copy, with {leader} as the source";
    /// Rejoin.
    WaitingForHistory { leader: NodeName } = "waiting_for_history", Info, "waiting until {leader} has recorded its timeline";
    /// Rejoin.
    WaitingForCheckpoint { leader: NodeName } = "waiting_for_checkpoint", Info, "waiting until {leader} has written the checkpoint after its promotion";
    /// Rejoin.
    WaitingForLeader { leader: NodeName } = "waiting_for_leader", Info, "waiting until {leader} runs as primary";
    /// Rejoin.
    DroppingOldData = "dropping_old_data", Notice, "nothing needs it any more: removing the data that a fresh copy replaced, or what a copy that was given up left";
    /// Rejoin.
    Reinitializing = "reinitializing", Notice, "stopping Postgres for a fresh copy, as asked";

    /// No leader.
    TakingLeadership = "taking_leadership", Notice, "there is no leader and nobody is ahead of me: taking the leadership";
    /// A leader that misses renewals.
    DoubtingLeader { leader: NodeName } = "doubting_leader", Notice, "{leader} has missed a renewal of its lease: asking it whether it lives";
    /// A leader that has missed renewals.
    LeftLeader { leader: NodeName } = "left_leader", Warning, "I have left {leader}, which had missed a renewal of its lease: waiting for one, or for the end of the lease";
    /// No leader.
    Evicting { leader: NodeName } = "evicting", Notice, "{leader} has not renewed its lease and nobody is ahead of me: taking the leadership from it";
    /// No leader.
    RetakingLeadership = "retaking_leadership", Warning, "my leadership vanished within its lease: taking it again";
    /// No leader.
    TakingToBootstrap = "taking_to_bootstrap", Notice, "there is no cluster yet: taking the leadership to make it";
    /// No leader.
    LeadingAgain = "leading_again", Warning, "ZooKeeper has lost the records of this cluster: taking the leadership again, because nobody has led it since or an operator wants me to";
    /// No leader.
    RecordsLost { awaited: String } = "records_lost", Warning, "ZooKeeper has lost the records of this cluster: waiting for {awaited}, which may have commits that I lack; if nobody leads soon, choose the member that has most, with `pghactl failover`";
    /// No leader.
    AskingPeers = "asking_peers", Notice, "there is no leader: asking the others how far they are";
    /// No leader.
    Detaching = "detaching", Notice, "there is no leader: leaving the last one, so that I can vote";
    /// No leader.
    PeerAhead { peer: NodeName } = "peer_ahead", Info, "there is no leader; {peer} has more WAL than I have";
    /// No leader.
    PeerPreferred { peer: NodeName } = "peer_preferred", Info, "there is no leader; {peer} has as much as I have, and a greater failover_priority or less to replay";
    /// No leader.
    Promised { to: NodeName } = "promised", Warning, "there is no leader in ZooKeeper; {to} cannot reach it and has my promise not to lead";
    /// No leader.
    JustBooted = "just_booted", Info, "there is no leader; this host has just booted and may have promised another not to lead";
    /// No leader.
    NotInFailsafe = "not_in_failsafe", Warning, "there is no leader; the last one, in failsafe mode, did not count on me and may be alive; if it is not, `pghactl failover` makes me leader";
    /// No leader.
    AwaitingLapse { leader: String } = "awaiting_lapse", Warning, "there is no leader, and {leader} has not given the leadership back: waiting until its lease must be over";
    /// No leader.
    NoQuorum { votes: usize, needed: usize } = "no_quorum", Warning, "there is no leader; only {votes} of {needed} other members are known not to be ahead of me";
    /// No leader.
    NotSynchronous = "not_synchronous", Info, "there is no leader; I was not a synchronous standby and may lack commits";
    /// No leader.
    LacksConfirmed { confirmed: Lsn } = "lacks_confirmed", Warning, "there is no leader; I have less than {confirmed}, which I have confirmed: I am still replaying, or my data is older than it was";
    /// No leader.
    TooFarBehind = "too_far_behind", Warning, "there is no leader; I am further behind than maximum_lag_on_failover";
    /// No leader.
    StaleTimeline = "stale_timeline", Warning, "there is no leader; my timeline is older than the cluster's";
    /// No leader.
    NoFailoverTag = "nofailover_tag", Info, "there is no leader; the tag nofailover keeps me from it";
    /// No leader.
    ReplayPaused { shortage: Shortage } = "replay_paused", Warning, "there is no leader; my replay is paused, because {shortage}: I have to restart Postgres before I can lead";
    /// No leader.
    LoginsFail { why: String } = "logins_fail", Warning, "there is no leader; I am not a candidate because new clients cannot log in here: {why}";
    /// No leader.
    OtherCandidate { candidate: NodeName } = "other_candidate", Info, "there is no leader; {candidate} was asked to take over";
    /// No leader.
    AwaitingSuccessor = "awaiting_successor", Info, "I have given the leadership back: waiting for another member to take it";
    /// No leader.
    StartingUnled = "starting_unled", Notice, "there is no leader: starting read-only to be able to take over";
    /// No leader.
    WaitingForCluster = "waiting_for_cluster", Info, "waiting until the cluster has been made";

    /// Anywhere.
    Busy { job: JobKind } = "busy", Info, "busy: {job}";
    /// Anywhere.
    JobStuck { job: JobKind } = "job_stuck", Warning, "beginning nothing: {job} was given up and has not ended, it waits for a disk";
    /// Anywhere.
    BackingOff { job: JobKind, why: String } = "backing_off", Warning, "waiting before the next try: {job} failed: {why}";
    /// Anywhere.
    SystemIdMismatch { mine: SystemId, cluster: SystemId } = "system_id_mismatch", Warning, "the data directory belongs to another cluster (system identifier {mine}, not {cluster}): doing nothing; move it away to join";
    /// Anywhere.
    DiskFailing { disk: Disk } = "disk_failing", Warning, "the disk under the data directory {disk}: not leading with it";
    /// Anywhere.
    DuplicateName { at: String } = "duplicate_name", Warning, "another host runs under my name ({at}): doing nothing; give one of the two another name";
    /// Anywhere.
    DataUnusable { why: String } = "data_unusable", Warning, "the data directory cannot be used: {why}";
    /// Anywhere.
    Paused = "paused", Info, "paused: changing nothing";
    /// Anywhere.
    ShuttingDown = "shutting_down", Notice, "stopping Postgres before the agent ends";
    /// Anywhere.
    ShutDown = "shut_down", Notice, "Postgres is stopped: the agent ends";
}

impl fmt::Display for JobKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bootstrap => "making a new cluster",
            Self::Prepare => "creating the members' roles",
            Self::Start => "starting Postgres",
            Self::Stop => "stopping Postgres",
            Self::Promote => "promoting",
            Self::Rewind => "pg_rewind",
            Self::Clone => "making a fresh copy",
            Self::CopySlots => "copying logical slots",
        })
    }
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

    /// `docs/reference/reasons.md` is made from the table above; PGHA_BLESS=1 writes it anew.
    #[test]
    fn the_documentation_is_up_to_date() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/reasons.md");
        let mut text = String::from(
            "# Reasons\n\n\
             Each iteration of an agent's loop ends with a reason. Its code appears in `GET /pgha`, in the metric `pgha_reason`\n\
             and in the log; `pghactl why` and `systemctl status` show its message. *Info* is normal operation, *Notice* is an\n\
             operation in progress, and *Warning* needs attention.\n\n\
             Generated from `crates/pgha-core/src/reason.rs`.\n\n\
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
        assert_eq!(reason.to_string(), "db2 is the leader now: stopping Postgres at once");
        assert_eq!(reason.code(), "deposed");
    }
}
