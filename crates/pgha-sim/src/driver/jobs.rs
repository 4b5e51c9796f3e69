//! A simulated agent's background jobs, step by step. What a job has started continues if the agent dies.

use std::collections::BTreeSet;
use std::time::Duration;

use pgha_core::decide::action::Drain;
use pgha_core::decide::job_timeout::{PROMOTION_TIMEOUT, StallTimer};
use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::{ControlState, JobKind, Outcome, RunningJob};
use pgha_core::sync::StandbyNames;
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::types::name::{Epoch, SlotName};
use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire::ClusterConfig;
use pgha_member::member::EffectResult;

use super::agent::{Agent, Job, Late, Step, Work, failed};
use super::drain::DrainProgress;
use crate::event::{Event, Who};
use crate::invariant;
use crate::model::postgres::{Data, Life};
use crate::model::slots::{Slot, Slots};
use crate::mutant::Mutant;
use crate::scenario::{Defect, Moment, Replay, UpgradeFault};
use crate::time::Span;
use crate::world::World;
use crate::world::postgres::MISSING;

/// The step at which slots to copy have been read.
const READ: u8 = 2;

/// The steps of a stop at which the drain begins, and at which it is polled.
const BEGIN_DRAIN: u8 = 3;
const POLL_DRAIN: u8 = 4;

/// The step at which the thread of a job that was given up comes back from a disk.
const GIVEN_UP: u8 = u8::MAX;
/// The step at which a start has failed before there was a postmaster.
const NOT_STARTED: u8 = 9;

/// How often a job looks whether something has come about.
const LOOK: Span = Span::millis(20);

impl World {
    pub(super) fn begin_job(&mut self, who: Who, what: Work) -> EffectResult {
        let (kind, since) = (what.kind(), self.clock(who.host));
        let writes = matches!(what, Work::StartPrimary { .. } | Work::Promote { .. });
        let Some(agent) = self.agent(who).filter(|agent| agent.job.is_none()) else { return EffectResult::Failed };
        // A late order writes files that this one does, too.
        let apart = matches!(kind, JobKind::Stop | JobKind::Prepare);
        if agent.late.as_ref().is_some_and(Late::is_under_way) && !apart {
            return EffectResult::Failed;
        }
        agent.late.take_if(|late| !late.is_under_way());
        let id = agent.next_id();
        agent.job = Some(Job {
            id,
            what,
            view: RunningJob { kind, since, writes, abandoned: false },
            acted: false,
            timer: StallTimer::default(),
            interruption: None,
        });
        self.later(Span(200), Event::Job { who, id, step: 0 });
        EffectResult::Done
    }

    pub(crate) fn job_step(&mut self, who: Who, id: u32, step: u8) {
        let Some(agent) = self.agent(who) else { return };
        let Some(job) = agent.job.as_ref().filter(|job| job.id == id) else { return };
        if job.view.abandoned {
            // What it waits for comes in its own time; whatever else it had in mind does not.
            if step == GIVEN_UP {
                agent.end_job(Outcome::Failed(Failure::new(Class::Other, "given up")));
                self.nudge(who.host);
            }
            return;
        }
        let (what, since) = (job.what.clone(), job.view.since);
        let waited = self.clock(who.host).since(since);
        let next = match what {
            Work::Bootstrap => self.bootstrap(who.host, step),
            Work::Prepare => self.prepare(who.host, step),
            Work::StartPrimary { epoch, not_after } => self.start_primary(who.host, step, epoch, not_after),
            Work::StartStandby { upstream } => self.start_standby(who.host, step, upstream, waited.0),
            Work::Stop { .. } if self.is_stop_interrupted(who) => {
                self.end_interrupted_stop(who).map_or(Step::Again(LOOK, step), Step::End)
            }
            Work::Stop { checkpoint, drain } => self.drain_and_stop(who.host, step, checkpoint, drain, waited),
            Work::Promote { .. } if step > 1 && self.has_promotion_stalled(who, waited) => {
                failed(Class::Other, "the promotion has made no progress")
            }
            Work::Promote { epoch, not_after, timeline } => self.promote(who.host, step, epoch, not_after, timeline),
            Work::Upgrade(work) => self.upgrade_step(who.host, step, work),
            Work::Rewind { source } => self.rewind(who.host, step, source),
            Work::Clone { source } => self.copy(who.host, step, source),
            Work::InstallCopy { timeline } => match self.install_copy(who.host, step, timeline) {
                Some(outcome) => Step::End(outcome),
                None => Step::Again(self.between(5, 300), step + 1),
            },
            Work::CopySlots { source, slots, .. } if step < READ => self.read_slots(who, step, source, &slots),
            Work::CopySlots { copies, .. } => self.write_slots(who.host, step, copies, waited.0),
        };
        match next {
            Step::Again(after, step) => {
                if step > 0
                    && let Some(job) = self.agent(who).and_then(|agent| agent.job.as_mut())
                {
                    // A promotion writes its record first.
                    job.acted = job.view.kind != JobKind::Promote || step > 1;
                }
                self.later(after, Event::Job { who, id, step });
            }
            Step::End(outcome) => {
                if let Some(agent) = self.agent(who) {
                    agent.end_job(outcome);
                }
                self.nudge(who.host);
            }
        }
    }

    /// It is given up: it ends at once, unless it waits for a disk.
    pub(super) fn give_up_job(&mut self, who: Who) {
        let stuck = self.hosts[who.host].slow_disk_until > self.now || self.rng.u8(0..8) == 0;
        let waits = self.between(50, 20_000);
        let Some(agent) = self.agent(who) else { return };
        let Some(job) = &mut agent.job else { return };
        if job.view.abandoned {
            return;
        }
        if !stuck {
            agent.end_job(Outcome::Failed(Failure::new(Class::Other, "given up")));
            return;
        }
        job.view.abandoned = true;
        job.view.writes &= job.acted;
        let id = job.id;
        self.reached.mark("job stuck");
        self.later(waits, Event::Job { who, id, step: GIVEN_UP });
    }

    fn bootstrap(&mut self, host: usize, step: u8) -> Step {
        if step == 0 {
            self.hosts[host].pg.data_dir_history.makes_cluster();
            return Step::Again(self.between(800, 6000), 1);
        }
        let at = self.wal.initdb(host);
        self.hosts[host].pg.data = Some(Data::initdb(at, &self.wal));
        Step::End(Outcome::Done)
    }

    fn prepare(&mut self, host: usize, step: u8) -> Step {
        if step == 0 {
            return Step::Again(self.between(50, 800), 1);
        }
        match &self.hosts[host].pg.server {
            Some(server) if server.writable() => Step::End(Outcome::Done),
            _ => failed(Class::Other, "Postgres is gone"),
        }
    }

    fn start_primary(&mut self, host: usize, step: u8, epoch: Epoch, not_after: Instant) -> Step {
        if step == 0 {
            self.hosts[host].pg.data_dir_history.leads(epoch);
            let renewed = self.hosts[host].lease_file.as_ref().filter(|record| record.lease.epoch == epoch);
            let deadline = renewed.map_or(not_after, |record| record.fence_at.max(not_after));
            if self.clock(host) >= deadline && !self.is(Mutant::IgnoreNotAfter) {
                return failed(Class::Other, "the lease is too short by now");
            }
            if let Some(data) = &mut self.hosts[host].pg.data {
                data.standby_signal = false;
            }
            if self.hosts[host].agent.as_deref().is_some_and(|agent| agent.last == Some(Reason::FirstStart)) {
                self.hosts[host].pg.configured = self.first_sync_names(host);
            }
            invariant::valid_lease::check(self, host, "starts as a primary");
            return self.launch(host, true, None);
        }
        self.await_start(host, step)
    }

    fn start_standby(&mut self, host: usize, step: u8, upstream: Option<usize>, waited: u64) -> Step {
        if step == 0 {
            if let Some(data) = &mut self.hosts[host].pg.data {
                data.standby_signal = true;
            }
            self.hosts[host].pg.configured = self.first_sync_names(host);
            let reason = self.hosts[host].agent.as_deref().and_then(|agent| agent.last.as_ref());
            self.hide_abandoned_wal(host, matches!(reason, Some(Reason::RejoinStart { .. })));
            return self.launch(host, false, upstream);
        }
        if waited > 5000 && self.hosts[host].pg.server.is_some() {
            return Step::End(Outcome::Done);
        }
        self.await_start(host, step)
    }

    /// The `synchronous_standby_names` of a new primary or a standby at its start.
    fn first_sync_names(&self, host: usize) -> String {
        if self.is(Mutant::NameStandbysLate) {
            return String::new();
        }
        let config = self.hosts[host].agent.as_deref().and_then(|agent| agent.seen()?.cluster.config.as_ref());
        StandbyNames::without_standbys(config.map_or(&self.scenario.settings, ClusterConfig::settings)).render()
    }

    fn launch(&mut self, host: usize, primary: bool, upstream: Option<usize>) -> Step {
        self.touch_linked_files(host);
        if self.hosts[host].start_fails_until.max(self.hosts[host].unreadable_until) > self.now
            || self.has_defect(host, Defect::CannotStart)
            || self.hosts[host].pg.has_new_version && self.upgrade_suffers(UpgradeFault::StartFails)
        {
            return Step::Again(self.between(100, 2000), NOT_STARTED);
        }
        if self.hosts[host].pg.data.is_none() || self.hosts[host].pg.server.is_some() {
            return failed(Class::Other, "nothing to start, or running already");
        }
        let broken = self.hosts[host].pg.data.as_ref().and_then(|data| data.broken);
        if broken.is_some() && primary {
            return failed(Class::Other, "Postgres ended in recovery");
        }
        invariant::rejoin::check_whole(self, host, "starts");
        invariant::restore::check_start(self, host);
        self.start_postgres(host, primary, upstream);
        Step::Again(LOOK, 1)
    }

    fn await_start(&mut self, host: usize, step: u8) -> Step {
        match &self.hosts[host].pg.server {
            None if step == NOT_STARTED => failed(Class::Environment, "FATAL: could not create any TCP/IP sockets"),
            None if self.hosts[host].pg.data.as_ref().is_some_and(|data| data.broken.is_some()) => {
                failed(Class::Data, "PANIC: WAL contains references to invalid pages")
            }
            None if self.hosts[host].missing_until > self.now => failed(Class::Environment, MISSING),
            None => failed(Class::Other, "Postgres died while starting"),
            Some(server) if server.life == Life::Running && server.stuck_until <= self.now => Step::End(Outcome::Done),
            Some(_) => Step::Again(LOOK, 1),
        }
    }

    fn drain_and_stop(&mut self, host: usize, step: u8, checkpoint: bool, drain: Drain, waited: Millis) -> Step {
        match step {
            0 if drain != Drain::Skip => {
                Step::Again(if checkpoint { self.between(10, 1500) } else { LOOK }, BEGIN_DRAIN)
            }
            BEGIN_DRAIN => {
                self.begin_drain(host, waited);
                Step::Again(LOOK, POLL_DRAIN)
            }
            // `pgha-agent` shows a job as running until it has collected the outcome, at the start of an iteration.
            POLL_DRAIN if self.hosts[host].agent.as_deref().is_some_and(Agent::is_observing) => {
                Step::Again(LOOK, POLL_DRAIN)
            }
            POLL_DRAIN => match self.poll_drain(host, drain) {
                DrainProgress::Waiting => Step::Again(LOOK, POLL_DRAIN),
                DrainProgress::Finished => Step::Again(LOOK, 1),
                DrainProgress::Canceled => Step::End(Outcome::Canceled("a transaction is still open".to_owned())),
            },
            _ => {
                invariant::drain::check_stop(self, host);
                self.stop(host, step, checkpoint, waited.0)
            }
        }
    }

    fn stop(&mut self, host: usize, step: u8, checkpoint: bool, waited: u64) -> Step {
        let now = self.now;
        let Some(server) = &mut self.hosts[host].pg.server else { return Step::End(Outcome::Done) };
        let stuck = server.stuck_until > now;
        match step {
            0 if checkpoint && !stuck => Step::Again(self.between(10, 1500), 1),
            0 | 1 => {
                if !stuck {
                    self.stop_postgres(host);
                }
                Step::Again(LOOK, if stuck { 1 } else { 2 })
            }
            _ if waited > 60_000 => {
                self.kill_postgres(host, "it does not stop");
                Step::Again(LOOK, 2)
            }
            _ => Step::Again(LOOK, 2),
        }
    }

    fn promote(&mut self, host: usize, step: u8, epoch: Epoch, not_after: Instant, timeline: Timeline) -> Step {
        if step == 0 {
            if self.has_defect(host, Defect::StateDiskFull) {
                return failed(Class::Environment, "recording the promotion: No space left on device");
            }
            if self.has_defect(host, Defect::StateDiskHangs) {
                return Step::Again(Span::millis(200), 0);
            }
            let pg = &mut self.hosts[host].pg;
            pg.history_before_promotion = pg.data_dir_history;
            pg.data_dir_history.promotes(epoch, timeline);
            // Writing the record takes a moment, and now and then a long one.
            let stall = if self.rng.u8(0..32) == 0 { self.between(100, 6000) } else { Span(0) };
            return Step::Again(Span(self.between(1, 10).0 + stall.0), 1);
        }
        if step == 1 && self.clock(host) >= not_after && !self.is(Mutant::IgnoreNotAfter) {
            let pg = &mut self.hosts[host].pg;
            pg.data_dir_history.promotes_not(timeline, &pg.history_before_promotion);
            return failed(Class::Other, "the lease is too short by now");
        }
        let (takes, now) = (self.between(20, 400), self.now);
        let backlog_until = self.slow_promotion.map_or(now, |(_, until)| until);
        let Some(server) = &mut self.hosts[host].pg.server else { return failed(Class::Other, "Postgres is gone") };
        if step == 1 {
            if server.life != Life::Running || server.stuck_until > self.now {
                return failed(Class::Other, "Postgres does not answer");
            }
            server.promoting = Some(timeline);
            let number = server.number;
            // All that is there is replayed first.
            let takes = Span(takes.0 + server.replays_until.max(backlog_until).since(now).0);
            invariant::valid_lease::check(self, host, "promotes");
            invariant::stray::check_promotion(self, host, timeline);
            self.later(takes, Event::Promoted(Who { host, start: number }));
            return Step::Again(LOOK, 2);
        }
        if server.short.is_some() {
            return failed(Class::Other, "replay is paused");
        }
        if !server.primary {
            return Step::Again(LOOK, 2);
        }
        let pg = &mut self.hosts[host].pg;
        if let Some(data) = &pg.data {
            pg.data_dir_history.promoted(self.wal.timeline(data.at.branch));
        }
        Step::End(Outcome::Done)
    }

    /// Samples the progress of a promotion that was ordered, as `pgha-agent` does from the I/O of the startup process.
    fn has_promotion_stalled(&mut self, who: Who, elapsed: Millis) -> bool {
        let has_advanced = match self.mutant {
            Some(Mutant::FixedPromotionDeadline) => false,
            Some(Mutant::NoPromotionDeadline) => true,
            _ => self.moves(who.host) && !matches!(self.slow_promotion, Some((Replay::Hangs, _))),
        };
        let Some(job) = self.agent(who).and_then(|agent| agent.job.as_mut()) else { return false };
        let has_stalled = job.timer.sample(Duration::from_millis(elapsed.0), has_advanced) >= PROMOTION_TIMEOUT;
        if has_stalled {
            self.reached.mark("promotion timed out");
        }
        invariant::promotion::check(self, who.host, elapsed, has_stalled);
        has_stalled
    }

    /// Whether `source` runs where `host` can reach it.
    fn is_source(&self, host: usize, source: usize, primary: bool) -> bool {
        let at = self.host_at(source);
        at.on
            && at.frozen_until <= self.now
            && self.reaches(host, source)
            && !self.has_defect(source, Defect::PortClosed)
            && at.pg.server.as_ref().is_some_and(|server| {
                server.life == Life::Running
                    && !server.is_closed
                    && (server.primary || !primary)
                    && server.stuck_until <= self.now
            })
    }

    fn rewind(&mut self, host: usize, step: u8, source: usize) -> Step {
        invariant::rejoin::check(self, host, source);
        if self.hosts[host].pg.data_dir_history.rewind_unfinished && step == 0 {
            return failed(Class::Data, "an earlier pg_rewind was interrupted");
        }
        let is_inconsistent = self.hosts[host].pg.data.as_ref().is_some_and(Data::is_newly_rewound);
        if is_inconsistent && step == 0 && !self.is(Mutant::RewindInconsistent) {
            self.reached.mark("inconsistent standby is not rewound");
            return failed(Class::Data, "recovery has not reached a consistent state");
        }
        if !self.is_source(host, source, true) {
            if step > 0 {
                // It has begun to change the directory.
                return failed(Class::Data, "the source went away");
            }
            return failed(Class::Unreachable, "the source cannot be reached");
        }
        let broken = self.hosts[host].pg.data.as_ref().is_some_and(|data| data.broken.is_some());
        if step == 0 && (broken || self.hosts[host].rewind_fails_until > self.now) {
            return failed(Class::Data, "could not find previous WAL record");
        }
        if step == 0 {
            invariant::rejoin::check_whole(self, host, "rewinds");
            invariant::rejoin::check_consistent(self, host);
        }
        let (Some(target), Some(theirs)) = (self.hosts[host].pg.data.clone(), self.host_at(source).pg.data.clone())
        else {
            return failed(Class::Other, "there is no data");
        };
        if step == 0 {
            if let Some(fork) = self.fork_ahead(host, &target) {
                invariant::rejoin::check_behind(self, host, source);
                self.reached.mark("WAL ends before the fork point");
                self.hosts[host].pg.data_dir_history.ends_before = Some(fork);
                return Step::End(Outcome::Done);
            }
            // pg_rewind compares the timelines of the control files: before its first checkpoint on the new timeline the
            // source shows the old one.
            let timeline = self.wal.timeline(target.at.branch);
            if timeline == theirs.checkpoint_timeline {
                return failed(Class::Data, "on the same timeline");
            }
            let forgets = self.is(Mutant::ForgetUnfinishedRewind);
            self.hosts[host].pg.data_dir_history.rewinds(!forgets);
            if let Some(data) = &mut self.hosts[host].pg.data {
                data.damaged = true;
            }
            self.spring(Moment::Rewind, host);
            return Step::Again(self.between(300, 8000), 1);
        }
        if target.system != theirs.system {
            return failed(Class::Data, "of another cluster");
        }
        self.hosts[host].pg.data = Some(Data {
            at: theirs.at,
            recovered: (self.wal.timeline(theirs.at.branch), theirs.at.lsn),
            state: ControlState::InArchiveRecovery,
            standby_signal: true,
            backup_label: true,
            damaged: false,
            slots: Slots::default(),
            ..theirs
        });
        self.finish_rewind(host);
        Step::End(Outcome::Done)
    }

    /// The fork point, if this is the data of a crashed primary whose WAL ends before it.
    fn fork_ahead(&self, host: usize, data: &Data) -> Option<Lsn> {
        let (timeline, history) = (self.wal.timeline(data.at.branch), &self.hosts[host].pg.data_dir_history);
        let has_crashed = data.state == ControlState::InProduction && !data.backup_label;
        let is_shown =
            timeline == data.checkpoint_timeline && history.promoted_to.max(history.promoting_to) <= Some(timeline);
        let fork = self.zk.committed.cluster.history.switches.end_of(timeline).filter(|_| has_crashed && is_shown)?;
        (Lsn(data.at.lsn) < fork || self.is(Mutant::AssumeBehindFork)).then_some(fork)
    }

    fn finish_rewind(&mut self, host: usize) {
        self.hosts[host].pg.data_dir_history.rebased();
        if let Some(data) = &mut self.hosts[host].pg.data {
            data.standby_signal = true;
        }
        self.spring(Moment::NewData, host);
    }

    fn copy(&mut self, host: usize, step: u8, source: usize) -> Step {
        invariant::rejoin::check(self, host, source);
        if !self.is_source(host, source, false) {
            return failed(Class::Unreachable, "the source cannot be reached");
        }
        if step == 0 {
            self.spring(Moment::Copy, host);
            return Step::Again(self.between(1000, 10_000), 1);
        }
        let Some(theirs) = self.host_at(source).pg.data.clone() else {
            return failed(Class::Other, "there is no data");
        };
        if self.upgrades.is_new(theirs.system) != self.hosts[host].pg.has_new_version {
            return failed(Class::Environment, "the source has another major version");
        }
        let old = self.hosts[host].pg.data.take();
        self.hosts[host].pg.old = old;
        self.hosts[host].pg.data = Some(Data {
            recovered: (self.wal.timeline(theirs.at.branch), theirs.at.lsn),
            state: ControlState::InProduction,
            standby_signal: true,
            backup_label: true,
            redo: theirs.at.lsn,
            kept: theirs.at.lsn,
            slots: Slots::default(),
            ..theirs
        });
        self.finish_rewind(host);
        Step::End(Outcome::Done)
    }

    /// What the leader has and this member can use is read while it still runs.
    fn read_slots(&mut self, who: Who, step: u8, source: usize, slots: &BTreeSet<SlotName>) -> Step {
        let (host, now) = (who.host, self.now);
        if step == 0 {
            return Step::Again(self.between(5, 300), 1);
        }
        if !self.is_source(host, source, true) {
            return failed(Class::Unreachable, "the source cannot be reached");
        }
        let pg = &self.hosts[host].pg;
        let (Some(theirs), Some(mine), Some(server)) = (&self.host_at(source).pg.data, &pg.data, &pg.server) else {
            return failed(Class::Other, "there is no data");
        };
        let replayed = server.replayed(mine, now);
        let usable = |slot: &&Slot| slot.position <= replayed && slot.position >= mine.kept;
        let copies: Vec<_> =
            slots.iter().filter_map(|name| Some((name.clone(), *theirs.slots.usable(name).filter(usable)?))).collect();
        if copies.is_empty() {
            return failed(Class::Other, "there is no slot that could be used here");
        }
        if let Some(Job { what: Work::CopySlots { copies: read, .. }, .. }) =
            self.agent(who).and_then(|agent| agent.job.as_mut())
        {
            *read = copies;
        }
        Step::Again(LOOK, READ)
    }

    /// Slots are written once Postgres has stopped; it is left so.
    fn write_slots(&mut self, host: usize, step: u8, mut copies: Vec<(SlotName, Slot)>, waited: u64) -> Step {
        match self.stop(host, step - READ, true, waited) {
            Step::Again(after, step) => Step::Again(after, step + READ),
            Step::End(outcome) => {
                let kept = self.hosts[host].pg.data.as_ref().map_or(0, |data| data.kept);
                copies.retain(|(_, slot)| slot.position >= kept || self.is(Mutant::CopySlotsWithoutWal));
                if copies.is_empty() {
                    return failed(Class::Other, "the WAL of the slots is recycled");
                }
                invariant::permanent_slots::check_copies(self, host, &copies);
                self.say(|world| format!("{}: has copied {copies:?}", world.names[host]));
                let ahead = self.is(Mutant::CopySlotsAtReplayed);
                if let Some(data) = &mut self.hosts[host].pg.data {
                    for (name, original) in copies {
                        let position = if ahead { data.at.lsn } else { original.position };
                        data.slots.create(name, Slot::logical(position, original.source, original.failover));
                    }
                }
                Step::End(outcome)
            }
        }
    }
}
