//! The kinds of faults, and the time frame in which they are scheduled.

use std::fmt;

use pgha_core::observation::Disk;
use pgha_core::wire::{RestorePhase, UpgradePhase};

use crate::mistake::Mistake;
use crate::model::archive::Obstacle;
use crate::model::postgres::Breakage;
use crate::time::{Span, Time};

/// Faults come from here on: the cluster has been made by then.
pub(crate) const FIRST_FAULT: Time = Time(25_000_000);

/// No fault begins after this.
pub(crate) const LAST_FAULT: Time = Time(400_000_000);

/// Every fault has ended by then.
pub const FAULTS_OVER: Time = Time(430_000_000);

/// Nobody waits longer than this for the next fault while none lasts: a cluster has healed by then.
pub(crate) const IDLE: Span = Span::secs(45);

/// What a fault leads to, and an ambush may wait for, comes within this time from its beginning.
const AFTERMATH: Span = Span::secs(30);

/// How long a history goes on at least when the faults are over: what is permanent has got everywhere by then.
pub(crate) const QUIET: Span = Span::secs(45);

/// When the faults are over, the cluster heals in this time.
pub(crate) const HEALING: Span = Span::secs(170);

/// Stands for the host of whoever leads when the fault begins: that is where faults hurt.
pub const LEADER: usize = 6;

/// A moment that an ambush waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// A Postgres has just been promoted.
    Promotion,
    /// A `pg_rewind` has begun.
    Rewind,
    /// A copy has begun.
    Copy,
    /// A rewind or a clone has ended, and its data has not been started.
    NewData,
    /// An agent has created a logical slot.
    NewSlot,
    /// The record of synchronous standbys was written.
    SyncRecord,
    /// Somebody took the leadership.
    Take,
    /// A primary is stopped to hand over.
    Stop,
    /// A member is about to send for the leadership.
    Bid,
    /// A member has written this phase of a restore.
    Restore(RestorePhase),
    /// A restored copy begins to replace a data directory.
    InstallCopy,
    /// An agent has begun to drain the pooler.
    Drain,
    /// A leader has demoted or promoted its site.
    ModeChange,
    /// A major upgrade has entered this phase.
    Upgrade(UpgradePhase),
}

/// What an ambush does to its host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Strike {
    /// It loses its power.
    Power,
    /// It and the leader's host lose their power at once.
    PowerWithLeader,
    /// It stands still.
    Freeze,
    /// It is cut off from everything.
    Isolate,
    /// Its agent is killed.
    KillAgent,
    /// What it sends to ZooKeeper waits in its sockets.
    LoseZooKeeper,
    /// The other members hear nothing more of ZooKeeper.
    BlindOthers,
    /// The link between the sites is cut.
    CutLink,
    /// Its whole site loses power.
    SitePower,
    /// An operator begins to promote its site, and is interrupted.
    AbortedPromotion,
    /// Any fault that may meet a major upgrade hits any member.
    Anything,
}

/// Something that happens to the cluster, for a while.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// A host loses its power, and gets it back.
    Power(usize),
    /// Everything on a host stands still.
    Freeze(usize),
    /// The next host to which this happens is struck.
    Ambush(Moment, Strike),
    /// An agent is killed, and does not come back before the end.
    KillAgent(usize),
    /// An agent stands still.
    FreezeAgent(usize),
    /// A guard is killed.
    KillGuard(usize),
    /// A postmaster is killed.
    KillPostgres(usize),
    /// Postgres stands still: stopped processes, or a disk that hangs.
    FreezePostgres(usize),
    /// Clients take all connections of a server, when the agent's own have just been ended.
    TakePlaces(usize),
    /// A server of ZooKeeper is killed, and stays away.
    KillServer(usize),
    /// ZooKeeper changes its leader.
    Elect,
    /// A host is cut off from everything.
    Isolate(usize),
    /// A host hears nothing, or is heard by nobody.
    OneWay(usize, bool),
    /// Two hosts cannot talk.
    Part(usize, usize),
    /// What one host sends to another is lost.
    OneWayLink(usize, usize),
    /// A host's links are slow.
    Slow(usize),
    /// A host's disk is slow: looking at Postgres takes long.
    SlowDisk(usize),
    /// An operator restarts the agent's service.
    RestartAgent(usize),
    /// An operator stops the agent's service for a while.
    StopAgent(usize),
    /// An operator restarts Postgres.
    RestartPostgres(usize),
    /// An operator wants a fresh copy.
    Reinitialize(usize),
    /// An operator wants another primary.
    Switchover(Option<usize>),
    /// An operator requests a switchover with `--force`.
    ForcedSwitchover,
    /// An operator restarts Postgres with `--force`.
    ForcedRestart(usize),
    /// A transaction through the pooler stays open on this member.
    LongTransaction(usize),
    /// A transaction with more than 64 subtransactions runs on the primary.
    Subtransactions(Transaction),
    /// An operator restarts Postgres, unless this member is the leader.
    RestartStandby(usize),
    /// An operator pauses the cluster for a while.
    Pause,
    /// The same without any fault beside it: what operators ask for in that time is done by its end.
    Maintenance,
    /// `pg_rewind` fails for a while.
    RewindFails(usize),
    /// An operator pauses the replay of a standby: of a synchronous one, where there is one.
    PauseReplay(usize),
    /// A standby receives WAL and replays none of it: a synchronous one, if there is one.
    DelayReplay(usize),
    /// A server's shared memory files are deleted: no new client can log in until it is restarted.
    LoseSharedMemory(usize),
    /// A library that every new session loads is missing on this host, or on all.
    MissingLibrary(Option<usize>),
    /// Postgres does not start for a while.
    StartFails(usize),
    /// A standby cannot use what it has any more.
    Break(usize, Breakage),
    /// A directory is missing that standbys need in replay: a tablespace on the primary's host alone.
    Missing(usize),
    /// A restored backup is promoted and abandoned, and leaves its timeline in the archive.
    StrayTimeline,
    /// An operator has restored a copy on this member, and requests that it become the primary.
    Restore(usize),
    /// An operator cancels that.
    CancelRestore,
    /// WAL reaches this standby steadily, but seconds late.
    ThrottleWal(usize),
    /// A promotion first has to replay WAL until this ends.
    SlowPromotion(Replay),
    /// The primary cannot archive its next file.
    BlockArchiver(Obstacle),
    /// An operator recreates the logical slots on the primary with another plugin.
    ChangeSlotPlugin,
    /// An operator drops a standby's copies of the logical slots: those of a synchronous one, if there is one.
    DropSlotCopies(usize),
    /// The same copies lack their serialized snapshots, which the agent cannot get while this lasts.
    IncompleteSlotCopies(usize),
    /// Crash recovery takes as long as this lasts.
    SlowRecovery(usize),
    /// A host's processes do not reach ZooKeeper, but everything else.
    LoseZooKeeper(usize),
    /// All servers of ZooKeeper are stopped.
    StopEnsemble,
    /// ZooKeeper answers reads, but its disks complete no write.
    StallCommits,
    /// A member could not take over and serve: the synchronous standby, if there is one.
    Unfit(usize, Defect),
    /// Many hosts or links are affected at once.
    Disturbance(Disturbance),
    /// All members but this one lose their power; all but the leader have it back at once.
    Blackout(usize),
    /// A disk takes no writes.
    DiskFails(usize, Disk),
    /// An operator makes another member primary, whatever it has.
    Failover(usize),
    /// An operator has asked for a switchover at the end of this.
    Scheduled(usize),
    /// An operator changes how commits wait, or turns failsafe mode on or off.
    Edit(Edit),
    /// Somebody makes a mistake, and puts it right at the end.
    Mistake(Mistake),
    /// Something that needs two sites.
    Site(SiteFault),
    /// An operator sends a request for a major upgrade.
    Upgrade(UpgradeOrder),
    /// A part of a major upgrade does not work.
    UpgradeFails(UpgradeFault),
}

/// The state of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transaction {
    /// It ends with its server.
    Open,
    /// It outlives restarts and promotions.
    Prepared,
}

/// An operator's request for a major upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpgradeOrder {
    /// Stage it on the members that are present, and start it.
    Begin,
    /// Keep the old version.
    Cancel,
    /// Return to the reserve standby.
    Revert,
    /// Give up the reserve standby.
    Finish,
}

/// What does not work in a major upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpgradeFault {
    /// `pg_upgrade` or the linking fails on this member.
    ConversionFails(usize),
    /// This member can neither change its version nor undo its conversion.
    ChangeFails(usize),
    /// This member's conversion and warm-up are slow.
    Slow(usize),
    /// The new version starts on no member.
    StartFails,
    /// The warm-up fails.
    WarmUpFails,
}

/// What happens to one of two sites, or between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SiteFault {
    /// The link between the sites is cut.
    CutLink,
    /// All hosts of this site lose power.
    PowerLoss,
    /// If this is the primary site, an operator requests a site switchover.
    Switchover,
    /// If this is a standby site and the other one's primary does not answer, an operator promotes it.
    Promote,
    /// If this site has just issued a token, `site promote` is killed after the other site has yielded.
    AbortedPromotion,
    /// An operator lets this site rejoin, if it waits for that.
    Rejoin,
    /// An operator deletes `pgha/site`.
    DeleteRecord,
}

/// What is wrong with a member that streams as usual.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Defect {
    /// A promotion cannot write its record.
    StateDiskFull,
    /// That write hangs.
    StateDiskHangs,
    /// The lease file cannot be created.
    RunDirectoryFull,
    /// No new connection reaches PostgreSQL from another host.
    PortClosed,
    /// The agent cannot start PostgreSQL.
    CannotStart,
    /// An operator has restarted PostgreSQL outside its unit.
    OutsideUnit,
}

/// A fault that is not the primary's alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disturbance {
    /// No member reaches ZooKeeper, which expires their sessions.
    ZooKeeperUnreachable,
    /// All links are cut.
    Network,
    /// All members' hosts are paused while their clocks run on.
    HostsPaused,
    /// The same without the primary's.
    StandbysPaused,
    /// All agents hang.
    AgentsPaused,
    /// PostgreSQL hangs on all members, and ZooKeeper commits nothing.
    Storage,
}

/// How the replay before a slow promotion goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replay {
    /// It makes progress all the time.
    Advances,
    /// It makes none.
    Hangs,
}

/// What an operator changes in the settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Edit {
    /// Waiting for named standbys becomes a quorum, or the other way round.
    Synchrony,
    /// Commits wait for another number of standbys.
    SyncCount(usize),
    /// They wait also when there is no standby, or no longer.
    Strict,
    /// Failsafe mode.
    Failsafe,
    /// The permanent slot of this member is removed from `slots`.
    RemoveMemberSlot(usize),
}

/// A fault with its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Planned {
    /// When it begins.
    pub at: Time,
    /// How long it lasts.
    pub lasts: Span,
    /// What it is.
    pub fault: Fault,
}

impl Planned {
    /// When nothing more is to come of it.
    pub(crate) fn over(&self) -> Time {
        match self.fault {
            Fault::Ambush(..) => self.at,
            _ => (self.at + self.lasts).max(self.at + AFTERMATH),
        }
    }
}

/// Lets faults come sooner that come after a long time without any. Those that belong together stay as far apart as they are.
pub(super) fn close_up(faults: &mut [Planned]) {
    let mut over = FIRST_FAULT;
    let mut sooner = Span(0);
    for planned in faults {
        planned.at = planned.at - sooner;
        let idle = Span(planned.at.since(over).0.saturating_sub(IDLE.0));
        planned.at = planned.at - idle;
        sooner = Span(sooner.0 + idle.0);
        over = over.max(planned.over());
    }
}

impl fmt::Display for Planned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?} for {} ms", self.at, self.fault, self.lasts.as_millis())
    }
}

impl Mistake {
    /// With the leader's host for whoever leads.
    #[must_use]
    pub fn aimed_at(self, leader: usize) -> Self {
        let aim = |host: usize| if host == LEADER { leader } else { host };
        match self {
            Self::Namesake(member, disk) => Self::Namesake(aim(member), disk),
            Self::Damage(_) | Self::Starve(_) => self,
            Self::WrongData(member) => Self::WrongData(aim(member)),
            Self::Unreadable(member) => Self::Unreadable(aim(member)),
            Self::Restored(member) => Self::Restored(aim(member)),
            Self::Impostor(member, copied) => Self::Impostor(aim(member), copied),
            Self::AlterSystem(member) => Self::AlterSystem(aim(member)),
        }
    }
}
