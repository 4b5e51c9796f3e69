//! [`Member`]: calls `decide`, then requests the effects of the decision one at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use jiff::Timestamp;
use pgha_core::decide::{Decision, Memory, Settings, decide_with};
use pgha_core::diagnostics::reason::Reason;
use pgha_core::lease::Lease;
use pgha_core::observation::{
    DataDirHistory, Dcs, Disk, EndedJob, Ensemble, Freezer, JobKind, Observation, Obstacles, Outcome, PeerAnswers,
    Postgres, Request, Watchdog,
};
use pgha_core::types::lsn::TimelineHistory;
use pgha_core::types::name::Epoch;
use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire::{self, ClusterConfig};
use pgha_core::{
    decide::action::{Action, Write},
    types::address::Address,
    wire::rest::SiteReport,
};

use super::effect::{Effect, EffectResult, Look, Rest};
use super::iteration::Turn;
use crate::announcement::{Announcement, Standing};
use crate::deadlines::{ActionDeadline, is_instant, look_within, read_within};
use crate::promise::Promises;
use crate::records::{self, Begun};
use crate::restore;
use crate::service::Service;
use crate::write::Writer;
use crate::{acknowledgement::Acknowledgement, site_report};

/// The effect whose result the member is waiting for.
#[derive(Debug, Clone, Copy)]
enum Awaited {
    /// An observation.
    Look,
    /// Publishing the decision.
    Publishing,
    /// A write. `bids` means that it tries to acquire the leader lock while the member has no lease.
    Write { bids: bool, reowns: Option<Epoch> },
    /// The history of a timeline, to be written if the epoch znode still has this version.
    History { version: i32 },
    /// Fencing, which began at this time.
    Fence(Instant),
    /// Discarding the lease.
    Forgetting,
    /// Anything else.
    Other,
    /// The member's state.
    Announcement,
    /// Writing the member's znode.
    Announcing,
}

/// The state machine of one member.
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
    acting: ActionDeadline,
    turn: Option<Turn>,
    awaited: Awaited,
    /// The number of consecutive iterations with a failure.
    failures: u32,
}

/// The request is rejected because the agent is shutting down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the agent is stopping")]
pub struct Stopping;

impl Member {
    /// A member at process start, with the memory and lease of the previous process. `first_settings` are the initial
    /// settings if it bootstraps a cluster.
    pub fn new(settings: Settings, first_settings: ClusterConfig, memory: Memory, lease: Option<Lease>) -> Self {
        Self {
            acting: ActionDeadline::begin(Instant::default(), &settings.timing),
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

    /// Combines the state of ZooKeeper and PostgreSQL with the member's own. The driver fills in the other fields.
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
            obstacles: Obstacles::default(),
            watchdog: Watchdog::Off,
            freezer: Freezer::Unavailable,
            guard_alive: false,
            disk: Disk::Sound,
            up_since: Instant::default(),
            namesake: None,
            archived_timeline: None,
            copy_promotion: None,
            upgrade: None,
            last_renewal: None,
            settings: Vec::new(),
            places: None,
            ensemble: Ensemble::default(),
            other_site: None,
        }
    }

    /// Takes the result of the last effect and returns the next effect.
    pub fn step(&mut self, now: Instant, came: EffectResult, promises: &mut Promises) -> Effect {
        let awaited = std::mem::replace(&mut self.awaited, Awaited::Other);
        let fails = matches!(came, EffectResult::Refused | EffectResult::Failed);
        match (awaited, came) {
            (_, EffectResult::Looked(look)) => return self.decide(look, promises),
            (Awaited::Announcement, EffectResult::Announcing(member)) => return self.announce(now, member),
            (Awaited::Look | Awaited::Announcement | Awaited::Announcing, _) => return self.rest(now),
            (Awaited::Publishing, _) => self.acting = ActionDeadline::begin(now, &self.settings.timing),
            (Awaited::Write { bids: true, .. }, EffectResult::Refused) => promises.withdraw(),
            (Awaited::Write { bids: true, .. }, EffectResult::Done) => {
                if let Some(turn) = &mut self.turn {
                    turn.won = true;
                }
            }
            (Awaited::Write { reowns: Some(epoch), .. }, EffectResult::Done) => return Effect::Serve(epoch),
            (Awaited::History { version }, EffectResult::History(history)) => self.write_history(version, history),
            (Awaited::Fence(since), _) => self.acting.extend(now.since(since)),
            (Awaited::Forgetting, EffectResult::Done) => self.lease = None,
            (_, EffectResult::Answered(answers)) => self.peers = Some(answers),
            _ => {}
        }
        if let Some(turn) = self.turn.as_mut().filter(|_| fails) {
            turn.fail();
        }
        self.next_effect(now, promises)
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
        // A member that has disconnected from a leader may be about to replace it.
        promises.looked(idle && !self.memory.candidate.has_left(), settled, epoch);
        self.ended = None;
        // From here on the memory tracks the request.
        self.request.take_if(|request| *request == Request::Reinitialize);
        if matches!(reason, Reason::RestartRefused { .. }) {
            self.request.take_if(|request| request.is_restart() && Some(*request) == observation.request);
        }
        let is_aside = |action: &Action| {
            matches!(
                action,
                Action::TryLogicalSlots(_)
                    | Action::CreateLogicalSlots(_)
                    | Action::CreatePlaceholders(_)
                    | Action::AdvanceSlots(_)
                    | Action::SetSlotSync(_)
                    | Action::SetAwaitedSlots(_)
                    | Action::RemoveOldData
            )
        };
        // Consumers are routed to a new primary only after its placeholders, at the end of this iteration.
        let awaits_placeholders = actions.iter().any(|action| matches!(action, Action::CreatePlaceholders(_)));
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
        if !awaits_placeholders {
            self.serve();
        }
        self.awaited = Awaited::Publishing;
        Effect::Decided
    }

    /// The next effect of the iteration.
    fn next_effect(&mut self, now: Instant, promises: &mut Promises) -> Effect {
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
                    _ => Awaited::Other,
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
        if let Dcs::Seen(cluster) = &turn.observation.dcs
            && cluster.epoch.released
        {
            promises.released(cluster.epoch.epoch);
        }
        // A member with a lease only reacquires its own lock.
        let may = match write {
            Write::TakeLeadership { epoch, .. } if bids => promises.bid(now, *epoch),
            _ => true,
        };
        let (Dcs::Seen(cluster), true) = (&turn.observation.dcs, may) else {
            turn.fail();
            return self.next_effect(now, promises);
        };
        if let (Write::WriteHistory { version }, Postgres::Running(running)) = (write, &turn.observation.postgres) {
            self.awaited = Awaited::History { version: *version };
            return Effect::ReadHistory(running.timeline);
        }
        if let Write::CompleteRestore { version, timeline } = write {
            self.awaited = Awaited::History { version: *version };
            return Effect::ReadHistory(*timeline);
        }
        let writer = Writer {
            me: &self.settings.me,
            cluster,
            documents: &turn.documents,
            observation: &turn.observation,
            reserved: self.memory.reserved,
            first_settings: &self.first_settings,
        };
        turn.writes = writer.transactions(write).into();
        if let (Write::WriteFailsafe { .. }, Some(lease)) = (write, self.lease) {
            // The write may take effect after this process has exited, so the next one must know about it.
            return Effect::Record(lease);
        }
        let reowns = if let Write::ReownLeadership { epoch, .. } = write { Some(*epoch) } else { None };
        let reowns = reowns.filter(|_| !cluster.mode().is_standby());
        match turn.writes.pop_front() {
            Some(transaction) => {
                self.awaited = Awaited::Write { bids, reowns };
                Effect::Write(transaction)
            }
            None => self.next_effect(now, promises),
        }
    }

    fn write_history(&mut self, version: i32, history: TimelineHistory) {
        let Some(turn) = &mut self.turn else { return };
        let Dcs::Seen(cluster) = &turn.observation.dcs else { return };
        let (reserved, by, now) = (self.memory.reserved, Some(&self.settings.me), turn.observation.wall_clock);
        let begun = |timeline| Begun { timeline, history, reserved, by, now };
        let write = match &turn.observation.postgres {
            Postgres::Running(running) => {
                Some(records::history(version, begun(running.timeline), cluster, &turn.documents))
            }
            // The timeline of a restored copy is recorded before it starts.
            Postgres::Stopped(control) => {
                restore::completion(version, begun(control.timeline), control.checkpoint, cluster, &turn.documents)
            }
            _ => None,
        };
        turn.writes.extend(write);
    }

    /// Writes the member's znode if it has changed, ZooKeeper is reachable, and time remains.
    fn announce(&mut self, now: Instant, member: Arc<wire::Member>) -> Effect {
        let over = self.acting.is_over(now);
        let tells = |turn: &&Turn| {
            let Dcs::Seen(cluster) = &turn.observation.dcs else { return false };
            // A duplicate name belongs to the lock's holder. The other host would take that lock for one of its own.
            let leads = cluster.leader.as_ref().is_some_and(|lock| lock.is_my_session);
            !over && !turn.won && (leads || turn.observation.namesake.is_none())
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

    /// Ends the iteration.
    fn rest(&mut self, now: Instant) -> Effect {
        self.awaited = Awaited::Look;
        let Some(turn) = &self.turn else { return Effect::Rest(Rest::default()) };
        self.failures = if turn.failed { self.failures + 1 } else { 0 };
        // Backs off after repeated failures, instead of retrying 50 times per second.
        let soon = Millis(20 << self.failures.saturating_sub(1).min(7));
        // The duration of the iteration counts toward the sleep, so that timers stay accurate.
        let longest = turn.longest_rest.saturating_sub(now.since(turn.observation.now));
        Effect::Rest(Rest { longest, soon: turn.acts.then_some(soon) })
    }

    fn serve(&mut self) {
        let Some(turn) = &self.turn else { return };
        let (me, electorate) = (&self.settings.me, &self.memory.leading.electorate);
        self.service = self.service.after(me, self.lease, &turn.observation, &turn.reason, electorate);
    }

    /// The lease that results from an acknowledged write, if any. It takes effect once the guard knows it and
    /// [`Self::hold`] is called.
    pub fn acknowledged(&self, told: &Acknowledgement) -> Option<Lease> {
        told.lease(self.lease, &self.settings.timing)
    }

    /// The lease that results if every eligible member has promised not to take over, in response to a request at
    /// `asked` or later. It takes effect as for [`Self::acknowledged`].
    pub fn promised(&self, epoch: Epoch, asked: Instant) -> Option<Lease> {
        self.lease.filter(|lease| lease.epoch == epoch).map(|lease| lease.promised(asked))
    }

    /// Adopts this lease.
    pub fn hold(&mut self, lease: Lease) {
        self.lease = Some(lease);
    }

    /// Records the end of a job.
    pub fn job_ended(&mut self, ended: EndedJob) {
        if ended.kind == JobKind::Start {
            self.request.take_if(|request| request.is_restart());
        }
        if matches!(ended.outcome, Outcome::Canceled(_)) {
            // A forced restart that was requested during the drain remains.
            self.request.take_if(|request| *request == Request::Restart);
        }
        self.ended = Some(ended);
    }

    /// Records a request of an operator or the system.
    pub fn ask(&mut self, request: Request) -> Result<(), Stopping> {
        if self.request == Some(Request::Shutdown) && request != Request::Shutdown {
            return Err(Stopping);
        }
        self.request = Some(request);
        Ok(())
    }

    /// Applies reloaded settings.
    pub fn reconfigure(&mut self, settings: Settings, first_settings: ClusterConfig) {
        self.settings = settings;
        self.first_settings = first_settings;
    }

    /// Lets tests inject a fault into a decision before its actions run.
    pub fn distort(&mut self, distort: impl FnOnce(&mut Turn, &mut Memory)) {
        if let Some(turn) = &mut self.turn {
            distort(turn, &mut self.memory);
        }
    }

    /// The settings for its decisions.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The initial settings of a cluster that it bootstraps.
    pub fn first_settings(&self) -> &ClusterConfig {
        &self.first_settings
    }

    /// The state that it keeps between decisions.
    pub fn memory(&self) -> &Memory {
        &self.memory
    }

    /// Its lease.
    pub fn lease(&self) -> Option<Lease> {
        self.lease
    }

    /// The pending request.
    pub fn request(&self) -> Option<Request> {
        self.request
    }

    /// The job that ended since the last decision.
    pub fn ended(&self) -> Option<&EndedJob> {
        self.ended.as_ref()
    }

    /// The current or most recent iteration.
    pub fn turn(&self) -> Option<&Turn> {
        self.turn.as_ref()
    }

    /// The deadline for the current actions.
    pub fn acting(&self) -> ActionDeadline {
        let timing = &self.settings.timing;
        let decided = self.turn.as_ref().map(|turn| turn.observation.now);
        let fence_at = self.lease.map(|lease| lease.fence_at(timing)).filter(|at| Some(*at) > decided);
        fence_at.map_or(self.acting, |at| self.acting.before(at))
    }

    /// How long an observation that begins `now` may wait for ZooKeeper.
    pub fn read_within(&self, now: Instant) -> Millis {
        let timing = &self.settings.timing;
        match self.lease.filter(|lease| lease.holds(now, timing)) {
            Some(lease) => read_within(timing, lease.fence_at(timing).since(now), self.memory.leading.electorate.on),
            None => look_within(timing),
        }
    }

    /// Whether clients may be routed here for writes.
    pub fn service(&self) -> Service {
        self.service
    }

    /// The report for the other site. While ZooKeeper is unreachable, a primary keeps the history of its `previous` report.
    pub fn site_report(&self, now: Instant, own_postgres: &Address, previous: &SiteReport) -> SiteReport {
        let known = self.memory.known.as_ref();
        let observation = self.turn.as_ref().map(|turn| &*turn.observation);
        let serving = observation.filter(|_| self.service.is_primary(now, &self.settings.timing));
        SiteReport {
            system_id: known.and_then(|known| known.system_id),
            record: known.and_then(|known| known.site.clone()),
            primary: serving.and_then(|it| site_report::primary(it, own_postgres, previous.primary.as_ref())),
            standby_leader: observation.and_then(|it| site_report::standby_leader(&self.settings, &self.memory, it)),
        }
    }

    /// The state to announce while this job runs; `None` before the first iteration.
    pub fn standing(&self, job: Option<JobKind>) -> Option<Standing> {
        let turn = self.turn.as_ref()?;
        Some(Standing::of(&self.settings, &self.memory, &turn.observation, &turn.documents, job))
    }
}
