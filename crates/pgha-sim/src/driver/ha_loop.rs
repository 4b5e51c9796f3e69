//! The simulated agent's loop: observe, call [`Member::step`], perform the effect, and report its result.

use std::{collections::BTreeSet, rc::Rc, sync::Arc};

use pgha_core::config::Tags;
use pgha_core::decide::action::Action;
use pgha_core::decide::oldest_uncopied;
use pgha_core::decide::wal_retention::WalRetention;
use pgha_core::decide::zookeeper_leader::Separation;
use pgha_core::decide::{LeaderMemory, Memory, Settings};
use pgha_core::diagnostics::reason::{Reason, Severity};
use pgha_core::lease::Lease;
use pgha_core::lease::renewal::RenewalTracker;
use pgha_core::lease::timing::FREEZE_LIMIT;
use pgha_core::observation::Dcs;
use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire;
use pgha_member::acknowledgement::Acknowledgement;
use pgha_member::announcement::Standing;
use pgha_member::member::{Effect, EffectResult, Member, Rest};
use pgha_member::promise::Promises;
use pgha_member::transaction::Transaction;

use super::agent::{Agent, Connection, Phase, PostgresProbe, Read};
use crate::invariant;
use crate::model::pooler::LONGEST_DRAIN;
use crate::model::postgres::COVERED_BACKLOG;
use crate::mutant::Mutant;
use crate::scenario::{Defect, Moment};
use crate::time::{Span, Time};
use crate::world::{LeaseRecord, World};
use crate::write;
use crate::{
    event::{Event, Who},
    model::site::Watch,
};

impl World {
    /// systemd starts the agent.
    pub(crate) fn agent_start(&mut self, host: usize, boot: u32) {
        let at = &self.hosts[host];
        if !at.on || at.boot != boot || at.agent.is_some() || at.agent_stopped {
            return;
        }
        let member = self.member(host);
        let settings = Settings {
            me: self.names[host].clone(),
            timing: self.timing_of_agents(),
            nofailover: self.scenario.nofailover == Some(member),
            failover_priority: if self.scenario.preferred == Some(member) { 2 } else { 1 },
            // Like the agent's five minutes, it exceeds the failover delay.
            stall_timeout: Millis::from_secs(20) + self.timing.failover_delay,
            freeze_limit: FREEZE_LIMIT,
            torn_tail_bytes: 0,
            paired: self.other.is_some() && self.scenario.adoption.is_none(),
            adoption: self.adoption_settings(),
            handover_lag_bytes: self.scenario.handover_lag_bytes(),
            drain_timeout: self.scenario.has_pooler.then_some(LONGEST_DRAIN),
            watchdog_required: self.scenario.without_watchdog.is_some(),
            replicatefrom: self.scenario.relayed(member).map(|relay| self.names[relay].clone()),
            nostream: self.scenario.nostream == Some(member),
            delayed: self.is_delayed(member) && !self.is(Mutant::RewindDelayedStandby),
            zone: self.scenario.zones.and_then(|zones| zones.of(member).try_into().ok()),
        };
        let clock = self.clock(host);
        let host_state = &mut self.hosts[host];
        if host_state.up_since == Instant::default() {
            host_state.up_since = clock;
        }
        host_state.agent_starts += 1;
        host_state.agent_frozen_until = Time(0);
        let start = host_state.agent_starts;
        let promise = host_state.promise.clone().filter(|_| self.mutant != Some(Mutant::ForgetPromise));
        let left = host_state.lease_file.as_ref();
        let lease = left.map(|record| record.lease);
        let electorate = left.map(|record| record.electorate.clone()).unwrap_or_default();
        if lease.is_some() && host_state.pg.server.is_none() {
            // The watchdog has nothing to guard, and does not wait for the first look.
            host_state.resets_at = None;
        }
        let known = host_state.known.clone();
        let memory =
            Memory { leading: LeaderMemory { electorate, ..LeaderMemory::default() }, known, ..Memory::default() };
        let first_settings = self.scenario.settings.clone().into();
        let member = Member::new(settings, first_settings, memory, lease);
        if let Some(journals) = &mut self.journals {
            journals.start(self.now, &member);
        }
        host_state.agent = Some(Box::new(Agent {
            member,
            wal_retention: WalRetention::new(COVERED_BACKLOG),
            connection: Connection::default(),
            phase: Phase::Resting,
            turn: 0,
            turn_began: self.now,
            looked_at: self.now,
            position_at: self.now,
            ids: 0,
            started_in_outage: false,
            promised_as: None,
            woken: false,
            seen: None,
            newest: None,
            renewals: RenewalTracker::default(),
            dcs_seen: None,
            probe: PostgresProbe::default(),
            acks: Vec::new(),
            in_flight: None,
            job: None,
            finished: None,
            copy_promotion: None,
            warm_up: None,
            dying: None,
            asking: None,
            contact: None,
            late: None,
            works_on_slots: false,
            creatable: BTreeSet::new(),
            promises: Promises::remembering(promise),
            separation: Separation::resume(host_state.step_downs),
            last: None,
            announced: None,
            barred: self.now,
            waits: None,
            put_off: None,
            report: Rc::default(),
            watches: vec![Watch::default(); if self.other.is_some() { self.scenario.members } else { 0 }],
        }));
        self.say(|world| format!("{}: the agent starts", world.names[host]));
        let who = Who { host, start };
        let delay = self.between(5, 60);
        self.later(delay, Event::Search(who));
        self.later(delay, Event::Wake(who));
    }

    /// The timings that decisions are made with. A mutant has others than the world.
    pub(crate) fn timing_of_agents(&self) -> pgha_core::lease::timing::Timing {
        let mut timing = self.timing;
        if self.mutant.is_some_and(Mutant::is_without_margins) {
            timing.guard = Millis(1);
            timing.stop_budget = Millis(1);
        }
        if self.is(Mutant::IgnoreFailoverDelay) {
            timing.failover_delay = Millis(0);
        }
        timing
    }

    /// The agent's process ends; systemd starts it again, unless it was stopped.
    pub(crate) fn agent_dies(&mut self, host: usize, away: Span) {
        if self.hosts[host].agent.take().is_none() {
            return;
        }
        self.say(|world| format!("{}: the agent is gone", world.names[host]));
        let boot = self.hosts[host].boot;
        let delay = self.between(100, 400);
        self.later(Span(delay.0 + away.0), Event::AgentStart { host, boot });
    }

    /// Something happened that an agent should look at.
    pub(crate) fn nudge(&mut self, host: usize) {
        if self.hosts[host].agent.is_some() {
            let who = Who { host, start: self.hosts[host].agent_starts };
            self.later(Span(50), Event::Wake(who));
        }
    }

    pub(crate) fn wake(&mut self, who: Who) {
        let (now, forgets) = (self.now, self.is(Mutant::ForgetOutcomes));
        let Some(agent) = self.agent(who) else { return };
        if !matches!(agent.phase, Phase::Resting) {
            agent.woken = true;
            return;
        }
        agent.woken = false;
        agent.turn += 1;
        agent.turn_began = now;
        if let Some(ended) = agent.finished.take().filter(|_| !forgets) {
            agent.member.job_ended(ended);
        }
        agent.phase = Phase::Observing { tree: Read::Asked, looked: false, mute: false };
        self.observe(who);
    }

    /// It has rested as long as the last decision allowed.
    pub(crate) fn rested(&mut self, who: Who, turn: u32) {
        if self.agent(who).is_some_and(|agent| agent.turn == turn) {
            self.wake(who);
        }
    }

    /// Both halves of a look are there.
    pub(super) fn begin_turn(&mut self, who: Who) {
        let Some(look) = self.complete(who) else { return };
        if let Some(agent) = self.agent(who) {
            agent.phase = Phase::Acting;
        }
        self.go_on(who, EffectResult::Looked(look));
    }

    /// Says what has come of the last effect, and does what follows, up to the first that has to be waited for.
    pub(super) fn go_on(&mut self, who: Who, came: EffectResult) {
        let mut came = Some(came);
        while let Some(this) = came {
            if self.violation.is_some() {
                return;
            }
            self.postpone_reset(who);
            let Some(effect) = self.step(who, this) else { return };
            came = match effect {
                Effect::Decided => self.decided(who),
                Effect::Rest(rest) => {
                    self.rest(who, rest);
                    self.move_zookeeper_leader(who);
                    None
                }
                effect => self.perform_in_time(who, effect),
            };
        }
    }

    /// Tells the member, unless its agent is gone.
    fn step(&mut self, who: Who, came: EffectResult) -> Option<Effect> {
        let (now, clock) = (self.now, self.clock(who.host));
        self.agent(who)?.waits = None;
        let Agent { member, promises, turn, .. } = self.hosts[who.host].agent.as_deref_mut()?;
        Some(match &mut self.journals {
            Some(journals) => journals.step((now, *turn), member, (clock, came), promises),
            None => member.step(clock, came, promises),
        })
    }

    /// Does what the member asks for, at once or after a while. Anything may happen before.
    fn perform_in_time(&mut self, who: Who, effect: Effect) -> Option<EffectResult> {
        let Some(delay) = self.delay_of_effect(who) else { return self.perform(who, effect) };
        self.reached.mark("effect late");
        let agent = self.agent(who)?;
        agent.put_off = Some(effect);
        let id = agent.wait();
        self.later(delay, Event::Waited { who, id });
        None
    }

    /// How late the next effect comes, in histories where some do. No effect takes longer than its turn has patience.
    fn delay_of_effect(&mut self, who: Who) -> Option<Span> {
        let now = self.clock(who.host);
        let disturbed = !self.scenario.one_link && !self.scenario.is_undisturbed();
        let patience = Span::millis(self.agent(who)?.member.acting().patience(now).0);
        let rng = self.delays.as_mut()?;
        match rng.u8(0..32) {
            0 => Some(Span(rng.u64(100..20_000))),
            1 if disturbed => Some(Span(rng.u64(0..=patience.0))),
            _ => None,
        }
    }

    /// What a turn waited for has come about, or its time is over.
    pub(crate) fn waited(&mut self, who: Who, id: u32) {
        let Some(agent) = self.agent(who).filter(|agent| agent.waits == Some(id)) else { return };
        // A word that is given later counts for nothing.
        agent.asking = None;
        agent.waits = None;
        let came = match agent.put_off.take() {
            Some(effect) => self.perform(who, effect),
            None => Some(EffectResult::Done),
        };
        if let Some(came) = came {
            self.go_on(who, came);
        }
    }

    /// Does what the member asks for. `None`: what comes of it is told later, or the process has ended.
    fn perform(&mut self, who: Who, effect: Effect) -> Option<EffectResult> {
        match effect {
            Effect::Write(write) => self.write(who, write),
            Effect::Record(lease) => {
                self.record(who.host, lease);
                Some(EffectResult::Done)
            }
            Effect::Serve(epoch) => {
                self.hosts[who.host].pg.data_dir_history.leads(epoch);
                Some(EffectResult::Done)
            }
            Effect::ReadHistory(_) => {
                let data = self.hosts[who.host].pg.data.as_ref();
                Some(data.map_or(EffectResult::Failed, |data| EffectResult::History(self.wal.history(data.at.branch))))
            }
            Effect::Act(action) => {
                self.reached.acted(&action);
                self.act(who, action)
            }
            Effect::Announce => {
                self.take_acknowledgements(who);
                self.publish_report(who);
                self.announcement(who).map(EffectResult::Announcing)
            }
            // Done where the turn goes on.
            Effect::Decided | Effect::Rest(_) => Some(EffectResult::Done),
        }
    }

    /// A member has decided, after it had this memory.
    fn decided(&mut self, who: Who) -> Option<EffectResult> {
        let host = who.host;
        let at = &mut self.hosts[host];
        let agent = at.agent.as_deref_mut()?;
        if let Some(mutant) = self.mutant {
            agent.member.distort(|turn, memory| mutant.distort(turn, memory));
            agent.member.distort(|turn, _| mutant.distort_sites(turn));
            agent.member.distort(|turn, _| mutant.distort_upgrade(turn));
        }
        let known = &agent.member.memory().known;
        if *known != at.known {
            at.known.clone_from(known);
        }
        let turn = agent.member.turn()?;
        let postgres = &turn.observation.postgres;
        let cluster = if let Dcs::Seen(cluster) = &turn.observation.dcs { Some(cluster) } else { None };
        let uncopied = cluster
            .and_then(|cluster| oldest_uncopied(agent.member.settings(), cluster, postgres))
            .filter(|_| self.mutant != Some(Mutant::CopySlotsWithoutWal));
        let own = postgres.position().filter(|_| self.mutant != Some(Mutant::RetainOnlyPublishedWal));
        agent.wal_retention.observe(turn.observation.now, cluster.map(|it| &*it.status), own, uncopied);
        let reason = turn.reason.clone();
        let news = agent.last.as_ref() != Some(&reason);
        if news {
            self.reached.decided(agent.last.as_ref(), &reason);
        }
        let writes: Vec<_> = turn.actions.iter().filter(|action| matches!(action, Action::Write(_))).cloned().collect();
        if news {
            agent.last = Some(reason.clone());
        }
        if matches!(reason, Reason::GivingUpStarting { .. } | Reason::GivingUpUnresponsive { .. }) {
            invariant::rejoin::check_given_up(self, host);
        }
        invariant::logins::check_decision(self, host, &reason);
        invariant::caught_up::check(self, host, &reason);
        invariant::slot_handover::check_candidate(self, host, &reason);
        invariant::sync_lag::check(self, host);
        invariant::no_needless_rewind::check(self, host);
        invariant::sites::check_decision(self, host);
        invariant::adoption::check_decision(self, host);
        invariant::delay::check_decision(self, host);
        invariant::rejoin::check_source_stays(self, host);
        invariant::rejoin::check_backup_end(self, host);
        invariant::rejoin::check_rewind_finishes(self, host);
        invariant::paused_votes::check(self, host);
        invariant::failsafe_upstream::check(self, host);
        invariant::drain::check_decision(self, who);
        invariant::handover::check_decision(self, who);
        self.reset_pooler(host);
        invariant::restore::check_readers(self, host);
        invariant::upgrade::check_reserve(self, host);
        for action in &writes {
            self.reached.acted(action);
            invariant::strict::check(self, who, action);
        }
        if reason == Reason::CommitsWait {
            self.continue_alone(host);
        }
        if news && self.story.is_some() {
            let mark = if reason.severity() == Severity::Warning { "!" } else { "" };
            self.say(|world| format!("{}: {mark}{reason}", world.names[host]));
        }
        Some(EffectResult::Done)
    }

    /// Sends what a member writes.
    fn write(&mut self, who: Who, mut write: Transaction) -> Option<EffectResult> {
        if let Some(mutant) = self.mutant {
            mutant.spoil(&mut write);
        }
        if let Some(epoch) = write::taken(&write) {
            if self.is_named(who) {
                self.oracle.forced.push((who.host, epoch));
            }
            self.oracle.bids.insert(who.host, self.now);
            self.spring(Moment::Bid, who.host);
        }
        if self.begin_write(who, write) { None } else { Some(EffectResult::Refused) }
    }

    /// Whether an operator wants this member to be the primary, whatever it has, as far as it has seen.
    fn is_named(&self, who: Who) -> bool {
        let seen = self.hosts[who.host].agent.as_deref().and_then(|agent| agent.seen.as_ref());
        let request = seen.map(|tree| &tree.cluster.failover);
        request.is_some_and(|it| it.leader.is_none() && it.member.as_ref() == Some(&self.names[who.host]))
    }

    /// The service has stopped by itself.
    pub(super) fn agent_exits(&mut self, host: usize) {
        let connection = self.hosts[host].agent.take().map(|agent| agent.connection);
        // It ends its session, where there is somebody to tell.
        if let Some((server, session)) = connection.and_then(|it| it.server.zip(it.session))
            && self.serves(server)
        {
            self.end_session(session);
        }
        self.say(|world| format!("{}: the agent ends", world.names[host]));
        let boot = self.hosts[host].boot;
        let delay = self.between(100, 400);
        // A request to stop from outside of systemd: it is started again.
        self.later(delay, Event::AgentStart { host, boot });
    }

    /// The end of a turn.
    fn rest(&mut self, who: Who, rest: Rest) {
        let Some(agent) = self.agent(who) else { return };
        agent.phase = Phase::Resting;
        let mut rest = Span::millis(rest.length(agent.job.is_some()).0);
        if std::mem::take(&mut agent.woken) || agent.finished.is_some() {
            rest = Span(100);
        }
        let turn = agent.turn;
        self.later(rest, Event::Rested { who, turn });
    }

    /// What the member says of itself.
    fn announcement(&mut self, who: Who) -> Option<Arc<wire::Member>> {
        let place = self.member(who.host);
        let clonefrom = self.scenario.clonefrom == Some(place);
        let is_delayed = self.is_delayed(place);
        let stream = self.hosts[who.host].pg.stream.clone();
        let once = self.is(Mutant::AnnounceOnce);
        let agent = self.agent(who)?;
        let standing = agent.member.standing(agent.job.as_ref().map(|job| job.view.kind))?;
        if !standing.can_lead || agent.position().is_none() {
            agent.barred = agent.turn_began;
        }
        let streams = standing.role == wire::MemberRole::StandbyLeader
            && agent.postgres()?.standby().is_some_and(|it| it.streaming);
        let same = |known: &&(Standing, Arc<wire::Member>)| {
            once || known.0 == standing
                && known.1.pgha_stream == stream
                && known.1.replication_state.is_some() == streams
        };
        if let Some((_, known)) = agent.announced.as_ref().filter(same) {
            return Some(known.clone());
        }
        let settings = agent.member.settings();
        let tags = Tags {
            nofailover: settings.nofailover,
            failover_priority: Some(settings.failover_priority),
            sync_priority: Some(settings.failover_priority),
            replicatefrom: settings.replicatefrom.clone(),
            clonefrom,
            nostream: settings.nostream,
            ..Tags::default()
        };
        let tags = if is_delayed { tags.delayed_by("1h") } else { tags };
        let mut member = wire::Member {
            tags: standing.tags(&tags.in_zone(settings.zone.as_ref())),
            pgha_stream: stream,
            pgha_knows_restore: true,
            replication_state: streams.then(|| "streaming".to_owned()),
            ..wire::Member::at("postgres://host/", "http://host/")
        };
        standing.tell(&mut member);
        let member = Arc::new(member);
        agent.announced = Some((standing, member.clone()));
        Some(member)
    }

    /// Acknowledged writes make the lease.
    pub(super) fn take_acknowledgements(&mut self, who: Who) {
        let Some(agent) = self.agent(who) else { return };
        let acks = std::mem::take(&mut agent.acks);
        let now = self.clock(who.host);
        let newest_counts = self.is(Mutant::CountNewestRenewal);
        let from_answer = self.is(Mutant::CountFromAnswer);
        for told in acks {
            let sent = if from_answer { now } else { told.sent };
            let Some(agent) = self.agent(who) else { return };
            let Some(mut lease) = agent.member.acknowledged(&Acknowledgement { sent, ..told }) else { continue };
            if newest_counts || from_answer {
                lease.counted_from = sent;
            }
            self.extend(who, lease);
        }
    }

    /// A lease that holds longer than the last one did: the guard and the watchdog hear of it first.
    pub(super) fn extend(&mut self, who: Who, lease: Lease) {
        if self.hosts[who.host].lease_file.is_none() && self.has_defect(who.host, Defect::RunDirectoryFull) {
            return;
        }
        let host = who.host;
        self.record(host, lease);
        if let Some(agent) = self.agent(who) {
            agent.member.hold(lease);
        }
        let left = lease.watchdog_seconds(self.clock(host), &self.timing_of_agents());
        let watchdog = self.has_watchdog(host);
        let at = &mut self.hosts[host];
        if let Some(seconds) = left.filter(|_| watchdog && at.resets_at.is_some()) {
            at.resets_at = Some(self.now + Span::secs(seconds.into()));
        }
        self.arm_guard(host);
    }

    fn postpone_reset(&mut self, who: Who) {
        let Some(due) = self.hosts[who.host].resets_at else { return };
        let Some(lease) = self.agent(who).and_then(|agent| agent.member.lease()) else { return };
        let due_in = Millis(due.since(self.now).as_millis());
        if let Some(seconds) = lease.watchdog_postponed(self.clock(who.host), due_in, &self.timing_of_agents()) {
            self.hosts[who.host].resets_at = Some(self.now + Span::secs(seconds.into()));
        }
    }

    /// Writes the lease file.
    fn record(&mut self, host: usize, lease: Lease) {
        let fence_at = lease.fence_at(&self.timing_of_agents());
        let kill_at = fence_at + FREEZE_LIMIT;
        let at = &mut self.hosts[host];
        let electorate =
            at.agent.as_ref().map(|agent| agent.member.memory().leading.electorate.clone()).unwrap_or_default();
        at.lease_file = Some(LeaseRecord { lease, fence_at, kill_at, thaw: false, electorate });
    }
}
