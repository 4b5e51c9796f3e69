//! The state of one simulated agent process: its loop phase, running job, and ZooKeeper connection.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use pgha_core::decide::job_timeout::StallTimer;
use pgha_core::decide::wal_retention::WalRetention;
use pgha_core::decide::zookeeper_leader::Separation;
use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::diagnostics::reason::Reason;
use pgha_core::lease::renewal::RenewalTracker;
use pgha_core::observation::{
    Contact, CopyPromotion, Dcs, EndedJob, JobKind, Outcome, PeerPosition, Postgres, RunningJob, WarmUp,
};
use pgha_core::types::lsn::Timeline;
use pgha_core::types::name::{Epoch, NodeName, SlotName, StreamName};
use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire;
use pgha_core::{
    decide::action::{Action, Drain, StartAs},
    types::upstream::Upstream,
};
use pgha_member::acknowledgement::Acknowledgement;
use pgha_member::announcement::{Position, Standing};
use pgha_member::member::{Effect, Member};
use pgha_member::promise::Promises;

use crate::model::zookeeper::{SessionId, Tree};
use crate::model::{site::Watch, slots::Slot};
use crate::time::{Span, Time};

/// The write under way.
#[derive(Debug, Clone, Copy)]
pub(super) struct InFlight {
    pub(super) id: u32,
    /// When it was sent, which is not by the host's clock.
    pub(super) sent: Time,
    pub(super) told: Acknowledgement,
    /// The turn goes on when it is answered.
    pub(super) awaited: bool,
}

/// The slow action under way.
#[derive(Debug, Clone)]
pub(super) struct Job {
    pub(super) id: u32,
    pub(super) what: Work,
    pub(super) view: RunningJob,
    /// It has given its order.
    pub(super) acted: bool,
    pub(super) timer: StallTimer,
    /// How a stop ends that was called off, or has lost a standby that it needs.
    pub(super) interruption: Option<Outcome>,
}

/// What is remembered of the server of Postgres.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct PostgresProbe {
    pub(super) number: Option<u32>,
    pub(super) since: Instant,
    pub(super) answered: Option<Instant>,
    pub(super) was_primary: bool,
    pub(super) timeline: Option<Timeline>,
}

/// Members are asked for their word.
#[derive(Debug)]
pub(super) struct Asking {
    pub(super) id: u32,
    pub(super) asked: Instant,
    pub(super) epoch: Epoch,
    pub(super) left: std::collections::BTreeSet<usize>,
}

/// How far a read has come.
#[derive(Debug)]
pub(super) enum Read {
    Asked,
    Answered(Rc<Tree>),
    Failed,
}

#[derive(Debug)]
pub(super) enum Phase {
    Resting,
    Observing { tree: Read, looked: bool, mute: bool },
    Acting,
}

/// The process.
#[derive(Debug)]
pub struct Agent {
    /// What it runs.
    pub member: Member,
    /// Its word not to lead.
    pub(super) promises: Promises,
    /// The state of the rule that moves ZooKeeper's leader.
    pub(crate) separation: Separation,
    /// The WAL that its standby retains for an archive backlog.
    pub(crate) wal_retention: WalRetention,
    /// Its way to ZooKeeper.
    pub connection: Connection,
    pub(super) phase: Phase,
    pub(super) turn: u32,
    pub(super) turn_began: Time,
    pub(super) looked_at: Time,
    /// When it looked for the last complete observation, from which it answers other members.
    pub(super) position_at: Time,
    pub(super) ids: u32,
    /// What the turn waits for, unless that is a write.
    pub(super) waits: Option<u32>,
    /// An effect that comes late.
    pub(super) put_off: Option<Effect>,
    pub(super) woken: bool,
    pub(super) seen: Option<Rc<Tree>>,
    /// The newest commit that it has seen.
    pub(crate) newest: Option<u64>,
    pub(crate) renewals: RenewalTracker,
    pub(super) dcs_seen: Option<Instant>,
    pub(super) probe: PostgresProbe,
    pub(super) acks: Vec<Acknowledgement>,
    pub(super) in_flight: Option<InFlight>,
    pub(super) job: Option<Job>,
    pub(super) finished: Option<EndedJob>,
    pub(super) copy_promotion: Option<CopyPromotion>,
    /// When the warm-up of the new major version ends, and how.
    pub(super) warm_up: Option<(Time, WarmUp)>,
    /// The last words of its Postgres are being read.
    pub(super) dying: Option<Failure>,
    pub(super) asking: Option<Asking>,
    /// What it could reach when it began to probe the leader.
    pub(super) contact: Option<Contact>,
    pub(super) late: Option<Late>,
    /// Work on slots is under way, beside its turns.
    pub(crate) works_on_slots: bool,
    /// The logical slots that it has tried with success, and has not attempted to create since.
    pub(crate) creatable: BTreeSet<SlotName>,
    /// It has started its Postgres as a standby, and has not reached ZooKeeper since.
    pub(crate) started_in_outage: bool,
    /// Its standby's `application_name` at the last decision, if a failsafe promise was valid then.
    pub(crate) promised_as: Option<StreamName>,
    pub(super) last: Option<Reason>,
    /// What it says of itself, and by what.
    pub(super) announced: Option<(Standing, Arc<wire::Member>)>,
    /// When something about itself last kept it from leading, or from saying how far it is.
    pub(super) barred: Time,
    /// What it tells the other site.
    pub(crate) report: Rc<wire::rest::SiteReport>,
    /// One for each member of the other site.
    pub(crate) watches: Vec<Watch>,
}

impl Agent {
    /// The turn waits for something with this number.
    pub(super) fn wait(&mut self) -> u32 {
        let id = self.next_id();
        self.waits = Some(id);
        id
    }

    pub(super) fn next_id(&mut self) -> u32 {
        self.ids += 1;
        self.ids
    }

    /// Ends the job.
    pub(super) fn end_job(&mut self, outcome: Outcome) {
        if let Some(job) = self.job.take() {
            self.finished = Some(EndedJob { kind: job.view.kind, outcome });
        }
    }

    /// Whether it has looked at its Postgres lately, and so tells others how far it is, and that it may lead.
    pub fn is_settled(&self, now: Time, steady: Span) -> bool {
        self.position().is_some()
            && now.since(self.barred) > steady
            // `barred` is set at the end of an iteration, which a slow write can delay.
            && self.member.standing(None).is_none_or(|it| it.can_lead)
            && self.job.is_none()
            && now.since(self.turn_began) < steady
    }

    /// Whether ZooKeeper showed this member when the agent last looked.
    pub fn has_seen(&self, member: &NodeName) -> bool {
        let dcs = self.member.turn().map(|turn| &turn.observation.dcs);
        matches!(dcs, Some(Dcs::Seen(cluster)) if cluster.members.contains_key(member))
    }

    /// Whether ZooKeeper did not answer when it last looked.
    pub fn is_in_silence(&self) -> bool {
        self.member.turn().is_some_and(|turn| matches!(turn.observation.dcs, Dcs::Silent { .. }))
    }

    /// Whether a PostgreSQL that it starts keeps the previous `application_name`.
    pub fn keeps_application_name(&self) -> bool {
        self.member.turn().is_some_and(|turn| turn.observation.keeps_application_name())
    }

    /// Whether it has seen the seat empty for less than `ttl`.
    pub fn is_patient(&self, now: Instant, ttl: Millis) -> bool {
        self.member.memory().candidate.vacant_since.is_some_and(|since| now.since(since) < ttl)
    }

    /// When it sent the write that is not answered.
    pub fn writes_since(&self) -> Option<Time> {
        self.in_flight.map(|in_flight| in_flight.sent)
    }

    /// Whether it still waits for its last write to be answered.
    pub fn awaits_write(&self) -> bool {
        self.in_flight.is_some_and(|in_flight| in_flight.awaited)
    }

    /// Its Postgres, as it last saw it.
    pub fn postgres(&self) -> Option<&Postgres> {
        self.member.turn().map(|turn| &turn.observation.postgres)
    }

    /// ZooKeeper, as it last saw it.
    pub fn seen(&self) -> Option<&Tree> {
        self.seen.as_deref()
    }

    /// How far it is, and when it looked.
    pub(super) fn position(&self) -> Option<(PeerPosition, Time)> {
        let Position { timeline, lsn: position, complete } = Position::of(self.postgres()?)?;
        let (detached, can_lead) = (self.member.memory().candidate.is_detached(), self.member.standing(None)?.can_lead);
        let left_after = self.member.memory().candidate.failure_detector.left_after();
        // On the clock of who asks it; filled in there.
        let looked = Instant::default();
        let said =
            PeerPosition { timeline, position, complete, looked, detached, left_after, can_lead, no_place: false };
        Some((said, self.position_at))
    }

    /// Whether a balancer would send writes to it. `ageless`, for a mutant: its lease has no end.
    pub(crate) fn is_primary(&self, now: Instant, ageless: bool) -> bool {
        let service = self.member.service();
        let now = service.lease.filter(|_| ageless).map_or(now, |lease| lease.counted_from);
        !self.is_stopping() && service.is_primary(now, &self.member.settings().timing)
    }

    /// Whether an iteration has begun, and has not decided yet.
    pub(super) fn is_observing(&self) -> bool {
        matches!(self.phase, Phase::Observing { .. })
    }

    /// Whether it is stopping its Postgres, so that balancers send it no new clients.
    pub(crate) fn is_stopping(&self) -> bool {
        self.job.as_ref().is_some_and(|job| job.view.kind == JobKind::Stop)
    }
}

/// An agent's way to ZooKeeper.
#[derive(Debug, Default)]
pub struct Connection {
    /// Connected to this server, as far as it knows.
    pub server: Option<usize>,
    /// And to this start of it.
    pub starts: u32,
    /// Its session.
    pub session: Option<SessionId>,
    /// When the read was sent that is not answered.
    pub(super) reading: Option<Time>,
    /// When the write was.
    pub(super) writing: Option<Time>,
    /// Counts searches for a server.
    pub(super) search: u32,
    /// One is under way.
    pub(super) searching: bool,
    /// The last look found no server.
    pub(super) unserved: bool,
    /// A write that was sent over a connection that was left since.
    pub(super) left: Option<InFlight>,
}

impl Connection {
    /// Whether a request that was sent then is still unanswered.
    pub(super) fn awaits(&self, since: Time) -> bool {
        self.server.is_some() && (self.reading == Some(since) || self.writing == Some(since))
    }

    /// Whether anything is.
    pub(super) fn is_silent(&self) -> bool {
        self.reading.is_some() || self.writing.is_some()
    }

    /// The write of this number, sent over a connection that was left: an answer may come.
    pub(super) fn take_left(&mut self, id: u32) -> Option<InFlight> {
        self.left.take_if(|left| left.id == id)
    }

    /// A read was answered.
    pub(super) fn has_read(&mut self) {
        self.reading = None;
    }

    /// A write was.
    pub(super) fn has_written(&mut self) {
        self.writing = None;
    }
}

/// A slow action and what it needs.
#[derive(Debug, Clone)]
pub(super) enum Work {
    Bootstrap,
    Prepare,
    StartPrimary { epoch: Epoch, not_after: Instant },
    StartStandby { upstream: Option<usize> },
    Stop { checkpoint: bool, drain: Drain },
    Promote { epoch: Epoch, not_after: Instant, timeline: Timeline },
    Rewind { source: usize },
    Clone { source: usize },
    InstallCopy { timeline: Timeline },
    Upgrade(UpgradeWork),
    CopySlots { source: usize, slots: BTreeSet<SlotName>, copies: Vec<(SlotName, Slot)> },
}

/// A job of a major upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum UpgradeWork {
    Convert,
    Link { primary: usize },
    Undo,
    Switch,
    Abandon,
}

impl Work {
    /// The job that an action begins, if it begins one; `number` tells where a member is.
    pub(super) fn of(action: &Action, number: impl Fn(&Upstream) -> Option<usize>) -> Option<Self> {
        Some(match action {
            Action::Bootstrap => Self::Bootstrap,
            Action::Prepare => Self::Prepare,
            Action::Start(StartAs::Primary { epoch, not_after }) => {
                Self::StartPrimary { epoch: *epoch, not_after: *not_after }
            }
            Action::Start(StartAs::Standby(upstream)) => {
                Self::StartStandby { upstream: upstream.as_ref().and_then(number) }
            }
            Action::Stop { checkpoint, drain } => Self::Stop { checkpoint: *checkpoint, drain: *drain },
            Action::Promote { epoch, not_after, timeline } => {
                Self::Promote { epoch: *epoch, not_after: *not_after, timeline: *timeline }
            }
            Action::InstallCopy { timeline, .. } => Self::InstallCopy { timeline: *timeline },
            Action::StopForUpgrade { drain } => Self::Stop { checkpoint: true, drain: *drain },
            Action::Convert(_) => Self::Upgrade(UpgradeWork::Convert),
            Action::Link(primary, _) => Self::Upgrade(UpgradeWork::Link { primary: number(&primary.clone().into())? }),
            Action::UndoConversion => Self::Upgrade(UpgradeWork::Undo),
            Action::SwitchVersion => Self::Upgrade(UpgradeWork::Switch),
            Action::AbandonVersion => Self::Upgrade(UpgradeWork::Abandon),
            Action::Rewind(source) => Self::Rewind { source: number(source)? },
            Action::Clone(source) => Self::Clone { source: number(source)? },
            Action::CopySlots(source, slots) => {
                Self::CopySlots { source: number(source)?, slots: slots.clone(), copies: Vec::new() }
            }
            _ => return None,
        })
    }

    /// As decisions know it.
    pub(super) fn kind(&self) -> JobKind {
        match self {
            Self::Bootstrap => JobKind::Bootstrap,
            Self::Prepare => JobKind::Prepare,
            Self::StartPrimary { .. } | Self::StartStandby { .. } => JobKind::Start,
            Self::Stop { .. } => JobKind::Stop,
            Self::Promote { .. } => JobKind::Promote,
            Self::Rewind { .. } => JobKind::Rewind,
            Self::Clone { .. } => JobKind::Clone,
            Self::InstallCopy { .. } => JobKind::InstallCopy,
            Self::Upgrade(UpgradeWork::Convert | UpgradeWork::Link { .. }) => JobKind::Convert,
            Self::Upgrade(_) => JobKind::ChangeVersion,
            Self::CopySlots { .. } => JobKind::CopySlots,
        }
    }
}

/// What is to be done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Order {
    /// Stream from there.
    Follow(Option<usize>),
    /// The same without a slot.
    FetchWal(usize),
    /// Set `synchronous_standby_names`.
    SyncNames(String),
}

/// An order that was not carried out in time.
#[derive(Debug)]
pub(super) struct Late {
    pub(super) id: u32,
    pub(super) order: Order,
    /// It has been carried out since.
    pub(super) done: bool,
}

impl Late {
    /// Whether the disk has not answered yet.
    pub(super) fn is_under_way(&self) -> bool {
        !self.done
    }
}

/// What a job does next.
pub(super) enum Step {
    Again(Span, u8),
    End(Outcome),
}

pub(super) fn failed(class: Class, why: &str) -> Step {
    Step::End(Outcome::Failed(Failure::new(class, why)))
}
