//! A model of PostgreSQL: a data directory, and the server that may be running on it.
//!
//! `synchronous_standby_names` is taken at different times by the query that shows it, by the checkpointer, which
//! switches the waiting of commits on and off, and by each walsender, which releases the waiting (`syncrep.c`).

use std::collections::VecDeque;

use pgha_core::observation::{Control, ControlState, DataDirHistory, UpgradeStage};
use pgha_core::sync::SyncMethod;
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::types::name::{StreamName, SystemId};

use super::slots::{Slots, Users};
use super::wal::{Position, Wal};
use crate::time::Time;

/// `wal_keep_size`.
pub const KEEP: u64 = 3000;

/// The archive backlog from which a standby retains more.
pub const COVERED_BACKLOG: u64 = 2250;

/// What is on disk.
#[derive(Debug, Clone)]
pub struct Data {
    /// End of the WAL.
    pub at: Position,
    /// Identity of the cluster.
    pub system: SystemId,
    /// `pg_control`: how it ended.
    pub state: ControlState,
    /// `pg_control`: timeline of the newest checkpoint.
    pub checkpoint_timeline: Timeline,
    /// `pg_control`: how far a standby must replay, and on which timeline. It follows the replay when pages are written.
    pub recovered: (Timeline, u64),
    /// `pg_control`: where the newest checkpoint began.
    pub checkpoint: u64,
    /// Where replay would begin: at the newest checkpoint or restartpoint, whatever started it.
    pub redo: u64,
    /// The beginning of the WAL that is there.
    pub kept: u64,
    /// Its replication slots.
    pub slots: Slots,
    /// `standby.signal`.
    pub standby_signal: bool,
    /// `backup_label`.
    pub backup_label: bool,
    /// An unfinished `pg_rewind` has left it half one thing and half another.
    pub damaged: bool,
    /// Postgres cannot use it.
    pub broken: Option<Breakage>,
}

/// What comes of data that is broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Breakage {
    /// Postgres ends in recovery.
    Ends,
    /// Recovery waits for WAL that will never come.
    Hangs,
    /// Postgres runs, and answers each session with damage.
    Refuses,
}

impl Data {
    /// As `initdb` leaves it.
    pub fn initdb(at: Position, wal: &Wal) -> Self {
        Self {
            at,
            system: wal.branch(at.branch).system,
            state: ControlState::ShutDown,
            checkpoint_timeline: Timeline(1),
            recovered: (Timeline(0), 0),
            checkpoint: at.lsn - 1,
            redo: at.lsn - 1,
            kept: 0,
            slots: Slots::default(),
            standby_signal: false,
            backup_label: false,
            damaged: false,
            broken: None,
        }
    }

    /// A restartpoint, or a clean end of recovery: the control file catches up with the replay.
    pub fn catch_up(&mut self, wal: &Wal) {
        self.recovered = (wal.timeline(self.at.branch), self.at.lsn);
    }

    /// What a checkpoint or restartpoint does about WAL and slots, where WAL is archived up to there.
    pub fn checkpointed(&mut self, archived: u64) {
        let end = self.at.lsn;
        self.redo = end;
        let needed = self.slots.checkpoint(end).min(end.saturating_sub(KEEP)).min(archived);
        self.kept = self.kept.max(needed);
    }

    /// Whether it was cloned and has not been consistent since. It has the WAL up to the end of its base backup.
    pub fn is_new_clone(&self) -> bool {
        self.backup_label && self.state == ControlState::InProduction
    }

    /// Whether it was rewound and has not been consistent since. It lacks WAL before its minimum recovery point.
    pub fn is_newly_rewound(&self) -> bool {
        self.backup_label && self.state == ControlState::InArchiveRecovery
    }

    /// As `pg_controldata` tells it.
    pub fn control(&self) -> Control {
        Control {
            system_id: self.system,
            timeline: self.checkpoint_timeline.max(self.recovered.0),
            state: self.state,
            checkpoint: Lsn(self.checkpoint),
            min_recovery_end: Lsn(self.recovered.1),
            segment_size: None,
            standby_signal: self.standby_signal,
            backup_label: self.backup_label,
        }
    }
}

/// `synchronous_standby_names`, as parsed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SyncNames {
    /// As it is shown.
    pub text: String,
    /// The names in it, in order. Any connection may bear one.
    pub names: Vec<String>,
    /// How many of them a commit waits for.
    pub count: usize,
    /// `ANY`: whichever answer first, not the first in the list.
    pub any: bool,
}

impl SyncNames {
    /// Reads the forms that the core writes.
    pub fn parse(text: &str) -> Self {
        let names = text.split('"').skip(1).step_by(2).map(str::to_owned).collect();
        let digits: String = text.trim_start_matches("ANY ").chars().take_while(char::is_ascii_digit).collect();
        let any = text.starts_with("ANY ") || digits.is_empty();
        let count = digits.parse().unwrap_or(1);
        Self { text: text.to_owned(), names, count, any }
    }

    /// Whether commits wait at all.
    pub fn is_defined(&self) -> bool {
        !self.text.is_empty()
    }

    /// How the priority of the walsender for a connection of this name shows that it has this copy.
    pub fn form_for(&self, name: &str) -> Option<SyncMethod> {
        let place = self.names.iter().position(|it| it == name)?;
        Some(if self.any || place == 0 { SyncMethod::Any } else { SyncMethod::First })
    }
}

/// A walsender of a primary.
#[derive(Debug, Clone, Default)]
pub struct Sender {
    /// `application_name`.
    pub name: String,
    /// When the standby connected; see [`pgha_core::observation::Sender::connected`].
    pub connected: u64,
    /// The end of WAL that the standby has confirmed.
    pub flushed: u64,
    /// And what it has replayed of that, as it says.
    pub replayed: u64,
    /// Its own copy of the setting.
    pub names: SyncNames,
    /// It has caught up since it connected.
    pub streaming: bool,
    /// The primary's end when it connected.
    pub behind: u64,
}

/// A commit that waits for standbys.
#[derive(Debug, Clone, Copy)]
pub struct Waiting {
    /// Its end.
    pub lsn: u64,
    /// Which write it is.
    pub write: u32,
    /// Since when.
    pub since: Time,
}

/// How far a server has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Life {
    /// It takes no connections yet.
    Starting,
    /// It answers.
    Running,
    /// It finishes: no new connections.
    Stopping,
}

/// A running server.
#[derive(Debug)]
pub struct Server {
    /// Tells one start from another.
    pub number: u32,
    /// When it was started.
    pub since: Time,
    /// When it began to answer.
    pub ready: Time,
    /// How far it is.
    pub life: Life,
    /// It accepts writes (or will, once it runs).
    pub primary: bool,
    /// It runs as a standby, but accepts no connections because its snapshot is pending.
    pub is_closed: bool,
    /// A promotion was asked for, and numbers below this one are made to look used.
    pub promoting: Option<Timeline>,
    /// `SIGSTOP`, or a disk that hangs.
    pub stuck_until: Time,
    /// Its cgroup is frozen.
    pub frozen: Option<Frozen>,
    /// All places are taken: it serves the sessions that it has, and refuses new ones, its agent's too, until then.
    pub refuses_until: Time,
    /// When its shared memory files were deleted.
    pub lost_shared_memory: Option<Time>,
    /// Dies then: a signal is on its way.
    pub dying: bool,
    /// A standby that was just started replays what it had before until then, and shows only how far that has come.
    pub replays_until: Time,
    /// `primary_conninfo`, as a query shows it.
    pub upstream: Option<usize>,
    /// `primary_conninfo`, as the startup process knows it.
    pub follows: Option<usize>,
    /// `primary_slot_name` is empty.
    pub is_slotless: bool,
    /// The startup process runs `restore_command`, and hears nothing, until then.
    pub restores_until: Time,
    /// When it last found more in the archive.
    pub restored: Time,
    /// The walreceiver's connection: which member, which start of its server.
    pub receiver: Option<(usize, u32)>,
    /// When the connection last carried something.
    pub heard: Time,
    /// Walsenders by member.
    pub senders: Vec<Option<Sender>>,
    /// The walsender of a receiver of WAL that is no member's standby.
    pub foreign: Option<Sender>,
    /// The walsender of the other site's standby leader, and when that was last heard.
    pub site_sender: Option<(Sender, Time)>,
    /// When each last confirmed something.
    pub confirmed: Vec<Time>,
    /// When the last walsender of each ended, and what was confirmed to it.
    pub left: Vec<Option<(Time, u64)>>,
    /// The setting as a query shows it.
    pub shown: SyncNames,
    /// The setting as the checkpointer knows it.
    pub defined: bool,
    /// Replay is paused here for want of a setting, and cannot end: nor can the server be promoted.
    pub short: Option<u64>,
    /// Somebody else has set it: commits that do not wait are nobody's promise until the agent has set it again.
    pub altered: bool,
    /// Counts changes of the setting.
    pub setting: u32,
    /// Since when the checkpointer has been busy with a change.
    pub settling: bool,
    /// Commits that wait.
    pub waiting: VecDeque<Waiting>,
    /// How far the synchronous standbys have confirmed.
    pub released: u64,
    /// The end of the WAL at its start as a primary, until they have confirmed that.
    pub recovered: Option<u64>,
    /// A checkpoint or restartpoint is due then.
    pub checkpoint_due: Time,
    /// The end of the segments that were full at the last look.
    pub full: u64,
}

impl Users for Server {
    fn number(&self) -> u32 {
        self.number
    }

    fn serves(&self, member: usize) -> bool {
        self.senders.get(member).is_some_and(Option::is_some)
    }
}

/// The state of a frozen server.
#[derive(Debug, Clone, Copy)]
pub struct Frozen {
    /// Until then it hangs even if it is thawed.
    pub stuck_until: Time,
    /// Another member has taken the leader lock, and no earlier renewal can give this one a lease.
    pub superseded: bool,
}

impl Server {
    /// One that has just been started.
    pub fn new(number: u32, since: Time, primary: bool, upstream: Option<usize>, members: usize) -> Self {
        Self {
            number,
            since,
            ready: since,
            life: Life::Starting,
            primary,
            is_closed: false,
            promoting: None,
            stuck_until: Time(0),
            frozen: None,
            refuses_until: Time(0),
            lost_shared_memory: None,
            dying: false,
            replays_until: since,
            upstream,
            follows: upstream,
            is_slotless: false,
            restores_until: since,
            restored: Time(0),
            receiver: None,
            heard: since,
            senders: vec![None; members],
            foreign: None,
            site_sender: None,
            confirmed: vec![since; members],
            left: vec![None; members],
            shown: SyncNames::default(),
            defined: false,
            short: None,
            altered: false,
            setting: 0,
            settling: false,
            waiting: VecDeque::new(),
            released: 0,
            recovered: None,
            checkpoint_due: since,
            full: 0,
        }
    }

    /// How far a standby on `data` shows that it has replayed.
    pub fn replayed(&self, data: &Data, now: Time) -> u64 {
        let complete = self.receiver.is_some() || self.replays_until <= now;
        if complete { data.at.lsn } else { data.recovered.1.max(data.checkpoint).min(data.at.lsn) }
    }

    /// Whether it can take a write now.
    pub fn writable(&self) -> bool {
        self.primary && self.life == Life::Running
    }

    /// The end up to which a walsender may release commits, by its own copy of the setting (`SyncRepGetSyncRecPtr`).
    /// With `applies` commits wait for the replay (`synchronous_commit = remote_apply`).
    pub fn released_by(&self, sender: &Sender, applies: bool) -> Option<u64> {
        let position = |sender: &Sender| if applies { sender.replayed } else { sender.flushed };
        let names = &sender.names;
        // Those that count: with `ANY` all that are connected, else the first so many. Names are all that Postgres compares.
        let most = if names.any { usize::MAX } else { names.count };
        let connected = || self.senders.iter().flatten().chain(&self.foreign);
        let here = || names.names.iter().flat_map(|name| connected().filter(move |other| other.name == *name));
        let counted = || here().take(most);
        if !counted().any(|other| other.name == sender.name) {
            return None;
        }
        let enough = |end: &u64| counted().filter(|other| position(other) >= *end).count() >= names.count;
        counted().map(position).filter(enough).max()
    }
}

/// The upgrade that is staged on a member.
#[derive(Debug)]
pub struct Staging {
    /// The old cluster.
    pub from: SystemId,
    /// The new cluster.
    pub to: SystemId,
    /// The stored stage.
    pub stage: UpgradeStage,
    /// The data directory that shares its files with the one that the agent manages.
    pub linked: Option<Data>,
    /// The new data directory differs from the result of `pg_upgrade`.
    pub differs: bool,
    /// The new version has written to the files of the old data directory.
    pub is_void: bool,
}

impl Staging {
    /// As `pgha-agent major stage` leaves it.
    pub fn new(from: SystemId, to: SystemId) -> Self {
        Self { from, to, stage: UpgradeStage::Staged, linked: None, differs: false, is_void: false }
    }
}

/// The Postgres of one member.
#[derive(Debug, Default)]
pub struct Postgres {
    /// The data directory.
    pub data: Option<Data>,
    /// Its last checkpoint is during a transaction with more than 64 subtransactions.
    pub is_overflowed: bool,
    /// The data directory that a copy replaced.
    pub old: Option<Data>,
    /// A restored copy beside the data directory.
    pub copy: Option<Data>,
    /// The restore whose abandoned WAL `restore_command` does not fetch.
    pub restored: Option<Position>,
    /// What the agent noted of it.
    pub data_dir_history: DataDirHistory,
    /// What a promotion that is canceled puts back.
    pub history_before_promotion: DataDirHistory,
    /// The timelines that `restore_command` may fetch, once the agent knows them.
    pub lineage: Option<pgha_core::observation::Lineage>,
    /// The server.
    pub server: Option<Server>,
    /// Counts starts.
    pub starts: u32,
    /// The setting as it stands in the configuration file.
    pub configured: String,
    /// The name under which the newest server streams.
    pub stream: Option<StreamName>,
    /// The major upgrade that is staged.
    pub upgrade: Option<Staging>,
    /// The agent runs the programs of the new major version.
    pub has_new_version: bool,
}

impl Postgres {
    /// The stage of its major upgrade.
    pub fn stage(&self) -> Option<UpgradeStage> {
        self.upgrade.as_ref().map(|it| it.stage)
    }
}
