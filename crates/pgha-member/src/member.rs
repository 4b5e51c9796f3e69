//! One member from turn to turn: what happens, in which order, and what that leaves for the next turn.
//!
//! A driver looks at the world, does what [`Member::step`] asks for, and says what has come of it:
//!
//! ```text
//!   look ─► Decided ─┬─► Write, Act, … ─┬─► Announce ─┬─► Rest ─► look
//!                    │   one at a time  │             │
//!                    └──────────────────┘             └─► Write
//! ```
//!
//! What may come at any time beside that are acknowledged writes ([`Member::acknowledged`]), requests and the end of slow actions.

use std::collections::VecDeque;
use std::sync::Arc;

use jiff::Timestamp;
use pgha_core::decide::action::{Action, Write};
use pgha_core::decide::{Decision, Memory, Settings, decide_with};
use pgha_core::diagnostics::reason::Reason;
use pgha_core::lease::Lease;
use pgha_core::observation::{
    DataDirHistory, Dcs, Disk, EndedJob, Ensemble, JobKind, Observation, PeerAnswers, Postgres, Request, Watchdog,
};
use pgha_core::types::lsn::{Timeline, TimelineHistory};
use pgha_core::types::name::Epoch;
use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire::{self, ClusterConfig};
use serde::{Deserialize, Serialize};

use crate::acknowledgement::Acknowledgement;
use crate::announcement::{Announcement, Standing};
use crate::deadlines::{Acting, is_instant};
use crate::decode::{Documents, OwnMember};
use crate::promise::Promises;
use crate::records::{self, Begun};
use crate::service::Service;
use crate::snapshot::Snapshot;
use crate::transaction::Transaction;
use crate::write::Writer;

/// The world, as a driver saw it.
#[derive(Debug, Clone, PartialEq)]
pub struct Look {
    /// All that a decision goes by: [`Member::observation`], and what the driver has added to it.
    pub observation: Arc<Observation>,
    /// The documents of the cluster; none where ZooKeeper did not answer.
    pub documents: Arc<Documents>,
    /// The same, as bytes: for the journal.
    pub snapshot: Option<Arc<Snapshot>>,
    /// The member's own znode.
    pub own_member: Option<OwnMember>,
    /// An earlier write is not answered yet.
    pub writing: bool,
}

/// What the driver is to do next.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// Tell whoever is interested what was decided ([`Member::turn`]): nothing of it is done yet.
    Decided,
    /// Send this to ZooKeeper, and wait for the answer no longer than [`Acting::patience`].
    Write(Transaction),
    /// Write the lease down anew: whom this leader needs in failsafe mode is about to change.
    Record(Lease),
    /// Put on record that the data may have been served under this leadership.
    Serve(Epoch),
    /// Read the history of this timeline.
    ReadHistory(Timeline),
    /// Anything else: never an [`Action::Write`].
    Act(Action),
    /// Say what the member has to tell of itself, to balancers at once.
    Announce,
    /// The turn is over.
    Rest(Rest),
}

/// What has come of it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Came {
    /// The world was looked at: a turn begins.
    #[serde(skip)]
    Looked(Look),
    /// It is done.
    Done,
    /// Nothing has come of it, for certain: a write was refused, or not even sent.
    Refused,
    /// It failed, or nobody knows what has become of it.
    Failed,
    /// Of [`Action::AskPeers`]: what the others have answered.
    Answered(PeerAnswers),
    /// Of [`Effect::ReadHistory`].
    History(TimelineHistory),
    /// Of [`Effect::Announce`]: what the member says of itself.
    Announcing(Arc<wire::Member>),
}

/// How long a member may rest between two turns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Rest {
    longest: Millis,
    /// After an action the world is another.
    soon: Option<Millis>,
}

impl Rest {
    /// `busy`: a slow action is under way, whose end ends the rest.
    pub fn length(self, busy: bool) -> Millis {
        self.soon.filter(|_| !busy).unwrap_or(self.longest).min(self.longest).max(Millis(10))
    }
}

/// A turn: what was seen, and what is made of it.
#[derive(Debug)]
pub struct Turn {
    /// What was seen.
    pub observation: Arc<Observation>,
    /// The same, document by document.
    pub documents: Arc<Documents>,
    /// The same, as bytes.
    pub snapshot: Option<Arc<Snapshot>>,
    /// Why this is done.
    pub reason: Reason,
    /// What is left to do, in order.
    pub actions: VecDeque<Action>,
    /// There is more to do than what goes on beside everything else.
    pub acts: bool,
    own_member: Option<OwnMember>,
    longest_rest: Millis,
    failed: bool,
    /// It has won the leadership. Clients wait for the next turn, which promotes.
    won: bool,
    /// What is left to write of the last action.
    writes: VecDeque<Transaction>,
}

impl Turn {
    /// What follows would build on what has failed.
    fn fail(&mut self) {
        self.failed = true;
        self.actions.clear();
        self.writes.clear();
    }
}

/// What the driver was last asked for.
#[derive(Debug, Clone, Copy)]
enum Awaited {
    /// A look.
    Look,
    /// To tell what was decided.
    Telling,
    /// A write; `bids`: it reaches for the leadership, without having one.
    Write { bids: bool, reowns: Option<Epoch> },
    /// The history of a timeline, to be written under the epoch of this version.
    History { version: i32 },
    /// A fence, since then.
    Fence(Instant),
    /// To forget the lease.
    Forgetting,
    /// Anything else.
    Another,
    /// What there is to announce.
    Announcement,
    /// To write it.
    Announcing,
}

/// One member.
#[derive(Debug)]
pub struct Member {
    settings: Settings,
    first_settings: ClusterConfig,
    memory: Memory,
    lease: Option<Lease>,
    peers: Option<PeerAnswers>,
    request: Option<Request>,
    ended: Option<EndedJob>,
    service: Service,
    announcement: Announcement,
    acting: Acting,
    turn: Option<Turn>,
    awaited: Awaited,
    /// Turns in a row in which something failed.
    failures: u32,
}

/// Why a request is not taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the agent is stopping")]
pub struct Stopping;

impl Member {
    /// A member whose process begins, with what the one before it has left. `first_settings`: those of a cluster that it makes.
    pub fn new(settings: Settings, first_settings: ClusterConfig, memory: Memory, lease: Option<Lease>) -> Self {
        Self {
            acting: Acting::begin(Instant::default(), &settings.timing),
            service: Service::inherited(lease),
            settings,
            first_settings,
            memory,
            lease,
            peers: None,
            request: None,
            ended: None,
            announcement: Announcement::default(),
            turn: None,
            awaited: Awaited::Look,
            failures: 0,
        }
    }

    /// What was seen of the cluster and of Postgres, with what the member knows by itself. The driver adds what else there is.
    pub fn observation(&self, now: Instant, dcs: Dcs, postgres: Postgres, promises: &Promises) -> Observation {
        Observation {
            now,
            wall_clock: Timestamp::default(),
            dcs,
            postgres,
            lease: self.lease,
            ended: self.ended.clone(),
            peers: self.peers.clone(),
            request: self.request,
            promise: promises.given().cloned(),
            data_dir_history: DataDirHistory::default(),
            job: None,
            death: None,
            last_death: None,
            failing: None,
            logins: None,
            watchdog: Watchdog::Off,
            guard_alive: false,
            disk: Disk::Sound,
            up_since: Instant::default(),
            namesake: None,
            archived_timeline: None,
            last_renewal: None,
            settings: Vec::new(),
            places: None,
            ensemble: Ensemble::default(),
        }
    }

    /// Goes on by what has come of the last effect.
    pub fn step(&mut self, now: Instant, came: Came, promises: &mut Promises) -> Effect {
        let awaited = std::mem::replace(&mut self.awaited, Awaited::Another);
        let fails = matches!(came, Came::Refused | Came::Failed);
        match (awaited, came) {
            (_, Came::Looked(look)) => return self.decide(look, promises),
            (Awaited::Announcement, Came::Announcing(member)) => return self.announce(now, member),
            (Awaited::Look | Awaited::Announcement | Awaited::Announcing, _) => return self.rest(now),
            (Awaited::Telling, _) => self.acting = Acting::begin(now, &self.settings.timing),
            (Awaited::Write { bids: true, .. }, Came::Refused) => promises.withdraw(),
            (Awaited::Write { bids: true, .. }, Came::Done) => {
                if let Some(turn) = &mut self.turn {
                    turn.won = true;
                }
            }
            (Awaited::Write { reowns: Some(epoch), .. }, Came::Done) => return Effect::Serve(epoch),
            (Awaited::History { version }, Came::History(history)) => self.write_history(version, history),
            (Awaited::Fence(since), _) => self.acting.extend(now.since(since)),
            (Awaited::Forgetting, Came::Done) => self.lease = None,
            (_, Came::Answered(answers)) => self.peers = Some(answers),
            _ => {}
        }
        if let Some(turn) = self.turn.as_mut().filter(|_| fails) {
            turn.fail();
        }
        self.go_on(now, promises)
    }

    fn decide(&mut self, look: Look, promises: &mut Promises) -> Effect {
        let Look { observation, documents, snapshot, own_member, writing } = look;
        let idle = observation.lease.is_none() && !observation.may_accept_writes();
        let (settled, epoch) = match &observation.dcs {
            Dcs::Seen(cluster) => {
                let mine = cluster.leader.as_ref().is_some_and(|leader| leader.name == self.settings.me);
                (!mine && !writing, Some(cluster.epoch.epoch))
            }
            Dcs::Silent { .. } => (false, None),
        };
        let Decision { reason, actions, wake, memory } =
            decide_with(&self.settings, std::mem::take(&mut self.memory), &observation);
        self.memory = memory;
        // Whoever has left a leader may be about to take its place.
        promises.looked(idle && !self.memory.candidate.has_left(), settled, epoch);
        self.ended = None;
        // The memory carries it on from here.
        self.request.take_if(|request| *request == Request::Reinitialize);
        let is_aside = |action: &Action| {
            matches!(action, Action::CreateLogicalSlots(_) | Action::AdvanceSlots(_) | Action::RemoveOldData)
        };
        self.turn = Some(Turn {
            observation,
            documents,
            snapshot,
            reason,
            acts: !actions.iter().all(is_aside),
            actions: actions.into(),
            own_member,
            longest_rest: wake,
            failed: false,
            won: false,
            writes: VecDeque::new(),
        });
        self.serve();
        self.awaited = Awaited::Telling;
        Effect::Decided
    }

    /// The next step of the turn.
    fn go_on(&mut self, now: Instant, promises: &mut Promises) -> Effect {
        let over = self.acting.is_over(now);
        let Some(turn) = &mut self.turn else { return self.rest(now) };
        if let Some(write) = turn.writes.pop_front() {
            self.awaited = Awaited::Write { bids: false, reowns: None };
            return Effect::Write(write);
        }
        let in_time = |action: &Action| !over || is_instant(action);
        match turn.actions.pop_front().filter(in_time) {
            Some(Action::Write(write)) => self.write(now, &write, promises),
            Some(action) => {
                self.awaited = match action {
                    Action::Fence => Awaited::Fence(now),
                    Action::ForgetLease => Awaited::Forgetting,
                    _ => Awaited::Another,
                };
                Effect::Act(action)
            }
            None => {
                self.serve();
                self.awaited = Awaited::Announcement;
                Effect::Announce
            }
        }
    }

    fn write(&mut self, now: Instant, write: &Write, promises: &mut Promises) -> Effect {
        let Some(turn) = &mut self.turn else { return self.rest(now) };
        let bids = matches!(write, Write::TakeLeadership { .. }) && self.lease.is_none();
        // A member that serves already takes again what it has.
        let may = match write {
            Write::TakeLeadership { epoch, .. } if bids => promises.bid(now, *epoch),
            _ => true,
        };
        let (Dcs::Seen(cluster), true) = (&turn.observation.dcs, may) else {
            turn.fail();
            return self.go_on(now, promises);
        };
        if let (Write::WriteHistory { version }, Postgres::Running(running)) = (write, &turn.observation.postgres) {
            self.awaited = Awaited::History { version: *version };
            return Effect::ReadHistory(running.timeline);
        }
        let writer = Writer {
            me: &self.settings.me,
            cluster,
            documents: &turn.documents,
            postgres: &turn.observation.postgres,
            unrecorded: turn.observation.data_dir_history.unrecorded,
            first_settings: &self.first_settings,
        };
        turn.writes = writer.transactions(write).into();
        if let (Write::WriteFailsafe { .. }, Some(lease)) = (write, self.lease) {
            // It may come about after this process has ended, which the next one has to know.
            return Effect::Record(lease);
        }
        let reowns = if let Write::ReownLeadership { epoch, .. } = write { Some(*epoch) } else { None };
        match turn.writes.pop_front() {
            Some(transaction) => {
                self.awaited = Awaited::Write { bids, reowns };
                Effect::Write(transaction)
            }
            None => self.go_on(now, promises),
        }
    }

    fn write_history(&mut self, version: i32, history: TimelineHistory) {
        let Some(turn) = &mut self.turn else { return };
        let (Dcs::Seen(cluster), Postgres::Running(running)) = (&turn.observation.dcs, &turn.observation.postgres)
        else {
            return;
        };
        let begun = Begun {
            timeline: running.timeline,
            history,
            reserved: self.memory.reserved,
            by: &self.settings.me,
            now: turn.observation.wall_clock,
        };
        turn.writes.push_back(records::history(version, begun, cluster, &turn.documents));
    }

    /// Tells ZooKeeper, where it answers, there is time and there is news.
    fn announce(&mut self, now: Instant, member: Arc<wire::Member>) -> Effect {
        let over = self.acting.is_over(now);
        let tells = |turn: &&Turn| {
            // Under a name that is another's nothing is announced.
            !over && !turn.won && matches!(turn.observation.dcs, Dcs::Seen(_)) && turn.observation.namesake.is_none()
        };
        let news = (self.turn.as_ref().filter(tells))
            .and_then(|turn| self.announcement.news(&self.settings.me, member, turn.own_member.as_ref()));
        match news {
            Some(news) => {
                self.awaited = Awaited::Announcing;
                Effect::Write(news)
            }
            None => self.rest(now),
        }
    }

    /// The end of a turn.
    fn rest(&mut self, now: Instant) -> Effect {
        self.awaited = Awaited::Look;
        let Some(turn) = &self.turn else { return Effect::Rest(Rest::default()) };
        self.failures = if turn.failed { self.failures + 1 } else { 0 };
        // What fails again and again is not tried fifty times a second.
        let soon = Millis(20 << self.failures.saturating_sub(1).min(7));
        // What is due by the clock is due however long the turn took.
        let longest = turn.longest_rest.saturating_sub(now.since(turn.observation.now));
        Effect::Rest(Rest { longest, soon: turn.acts.then_some(soon) })
    }

    fn serve(&mut self) {
        let Some(turn) = &self.turn else { return };
        let (me, electorate) = (&self.settings.me, &self.memory.leading.electorate);
        self.service = self.service.after(me, self.lease, &turn.observation, &turn.reason, electorate);
    }

    /// A write was acknowledged. Gives the lease that this makes, if it does: it counts once the guard knows of it, and
    /// [`Self::hold`] was called.
    pub fn acknowledged(&self, told: &Acknowledgement) -> Option<Lease> {
        told.lease(self.lease, &self.settings.timing)
    }

    /// Every member that might lead has given its word not to, when it was asked at that time or later. Gives the lease that this
    /// makes, as [`Self::acknowledged`].
    pub fn promised(&self, epoch: Epoch, asked: Instant) -> Option<Lease> {
        self.lease.filter(|lease| lease.epoch == epoch).map(|lease| lease.promised(asked))
    }

    /// The lease, from now on.
    pub fn hold(&mut self, lease: Lease) {
        self.lease = Some(lease);
    }

    /// A slow action has ended.
    pub fn job_ended(&mut self, ended: EndedJob) {
        if ended.kind == JobKind::Start {
            self.request.take_if(|request| *request == Request::Restart);
        }
        self.ended = Some(ended);
    }

    /// An operator, or the system, asks for something.
    pub fn ask(&mut self, request: Request) -> Result<(), Stopping> {
        if self.request == Some(Request::Shutdown) && request != Request::Shutdown {
            return Err(Stopping);
        }
        self.request = Some(request);
        Ok(())
    }

    /// From now on by other settings.
    pub fn reconfigure(&mut self, settings: Settings, first_settings: ClusterConfig) {
        self.settings = settings;
        self.first_settings = first_settings;
    }

    /// For tests that put faults into decisions, before anything of them is done.
    pub fn distort(&mut self, distort: impl FnOnce(&mut Turn, &mut Memory)) {
        if let Some(turn) = &mut self.turn {
            distort(turn, &mut self.memory);
        }
    }

    /// The settings that it decides by.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Those of a cluster that it makes.
    pub fn first_settings(&self) -> &ClusterConfig {
        &self.first_settings
    }

    /// What it remembers.
    pub fn memory(&self) -> &Memory {
        &self.memory
    }

    /// Its lease.
    pub fn lease(&self) -> Option<Lease> {
        self.lease
    }

    /// What was asked of it, and is not done.
    pub fn request(&self) -> Option<Request> {
        self.request
    }

    /// The slow action that ended since the last decision.
    pub fn ended(&self) -> Option<&EndedJob> {
        self.ended.as_ref()
    }

    /// The turn under way, or the last one.
    pub fn turn(&self) -> Option<&Turn> {
        self.turn.as_ref()
    }

    /// How long a step may take.
    pub fn acting(&self) -> &Acting {
        &self.acting
    }

    /// Whether clients may be sent here to write.
    pub fn service(&self) -> Service {
        self.service
    }

    /// What others go by, while this slow action is under way; `None` before the first turn.
    pub fn standing(&self, job: Option<JobKind>) -> Option<Standing> {
        let turn = self.turn.as_ref()?;
        Some(Standing::of(&self.settings, &self.memory, &turn.observation, &turn.documents, job))
    }
}
