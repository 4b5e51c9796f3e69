//! Performs a simulated agent's actions on its host, and sends its writes to ZooKeeper.

use std::collections::BTreeSet;
use std::rc::Rc;

use pgha_core::types::name::NodeName;
use pgha_core::{decide::action::Action, types::upstream::Upstream};
use pgha_member::acknowledgement::Acknowledgement;
use pgha_member::member::EffectResult;
use pgha_member::transaction::{Proof, Transaction};

use super::agent::{InFlight, Order, Work};
use crate::event::{Answer, Event, Who};
use crate::invariant;
use crate::model::slots::SlotWork;
use crate::mutant::Mutant;
use crate::time::Span;
use crate::world::World;

impl World {
    /// Does an action. `None`: what comes of it is told later, or the process has ended.
    pub(super) fn act(&mut self, who: Who, action: Action) -> Option<EffectResult> {
        let host = who.host;
        invariant::closed::check_action(self, host, &action);
        if let Some(work) = Work::of(&action, |upstream| self.place(upstream)) {
            return Some(self.begin_job(who, work));
        }
        match action {
            Action::RenewByPromise { epoch, members } => return self.ask_for_promises(who, epoch, &members),
            Action::AskPeers(names) => return self.ask_peers(who, &names),
            Action::Fence => return self.fence(who),
            Action::Freeze => self.freeze_postgres(host),
            Action::Thaw => {
                if let Some(record) = &mut self.hosts[host].lease_file {
                    record.thaw = true;
                }
                self.arm_guard(host);
            }
            Action::Exit => {
                self.agent_exits(host);
                return None;
            }
            Action::Follow(upstream) => {
                let upstream = upstream.and_then(|upstream| self.place(&upstream));
                return Some(self.order(who, Order::Follow(upstream)));
            }
            Action::FetchWal(standby) => {
                let Some(source) = self.number(&standby) else { return Some(EffectResult::Failed) };
                return Some(self.order(who, Order::FetchWal(source)));
            }
            Action::SetSyncNames(names) => return Some(self.order(who, Order::SyncNames(names))),
            Action::ForgetLease => {
                self.hosts[host].lease_file = None;
                self.arm_guard(host);
            }
            Action::CreateSlots(slots) => self.create_slots(host, slots),
            Action::TryLogicalSlots(slots) => self.begin_slot_work(who, SlotWork::Try(slots.into_keys().collect())),
            Action::CreateLogicalSlots(slots) => {
                self.begin_slot_work(who, SlotWork::Create(slots.into_keys().collect()));
            }
            Action::CreatePlaceholders(slots) => self.create_placeholders(host, slots),
            Action::AdvanceSlots(slots) => {
                invariant::failover_slots::check_untouched(self, host, slots.keys());
                self.begin_slot_work(who, SlotWork::Advance(slots));
            }
            Action::DropSlots(slots) => {
                invariant::failover_slots::check_untouched(self, host, slots.iter());
                invariant::failover_slots::check_kept(self, host, &slots);
                self.drop_slots(host, &slots);
            }
            Action::SetSlotSync(enabled) => self.configure_failover_slots(host, enabled, BTreeSet::new()),
            Action::SetAwaitedSlots(slots) => self.configure_failover_slots(host, false, slots),
            Action::Checkpoint => {
                if let Some(server) = &self.hosts[host].pg.server {
                    let number = server.number;
                    let takes = self.between(20, 3000);
                    self.later(takes, Event::Checkpointed(Who { host, start: number }));
                }
            }
            Action::PromoteCopy(_, timeline) => self.begin_copy_promotion(who, timeline),
            Action::WarmUp => self.begin_warm_up(who),
            Action::AdmitClients => self.admit_clients(host),
            Action::RemoveOldData => {
                invariant::rejoin::check_old_data_removed(self, host);
                self.hosts[host].pg.old = None;
            }
            Action::CancelJob => self.give_up_job(who),
            Action::CallOffStop(why) => self.call_off_stop(who, why),
            Action::ArmWatchdog => self.arm_watchdog(who),
            Action::DisarmWatchdog => self.hosts[host].resets_at = None,
            // No client reads from a standby here, and an archive is asked at once.
            Action::EndConflict | Action::LeaveArchive => {}
            // A job without a source, or what the member writes by itself.
            _ => return Some(EffectResult::Failed),
        }
        Some(EffectResult::Done)
    }

    fn fence(&mut self, who: Who) -> Option<EffectResult> {
        let reason = self.hosts[who.host].agent.as_deref().and_then(|agent| agent.last.clone());
        invariant::no_needless_kill::check(self, who.host, reason.as_ref());
        let Some(takes) = self.kill_postgres(who.host, "fencing") else { return Some(EffectResult::Done) };
        let id = self.agent(who)?.wait();
        // It returns when no process is left.
        self.later(Span(takes.0 + 100), Event::Waited { who, id });
        None
    }

    fn arm_watchdog(&mut self, who: Who) {
        let host = who.host;
        if !self.has_watchdog(host) || self.hosts[host].resets_at.is_some() {
            return;
        }
        let boot = self.hosts[host].boot;
        let (clock, timing) = (self.clock(host), self.timing);
        let lease = self.agent(who).and_then(|agent| agent.member.lease());
        let left = lease.and_then(|lease| lease.watchdog_seconds(clock, &timing)).unwrap_or(1);
        let at = self.now + Span::secs(left.into());
        self.hosts[host].resets_at = Some(at);
        self.queue.push(at, Event::Watchdog { host, boot });
    }

    /// The host of an upstream.
    fn place(&self, upstream: &Upstream) -> Option<usize> {
        match upstream {
            Upstream::Member(name) => self.number(name),
            Upstream::Source(address) => Some(address.port().into()),
        }
    }

    /// The host where a member is: where its znode says.
    pub(super) fn number(&self, name: &NodeName) -> Option<usize> {
        let member = self.names.iter().position(|known| known == name)?;
        self.scenario.spare.and_then(|_| self.announced_by(member)).or(Some(member))
    }

    /// Sends a write; says whether it was sent. Nothing is, without a connection or while another is unanswered.
    pub(super) fn begin_write(&mut self, who: Who, write: Transaction) -> bool {
        let (now, sent) = (self.now, self.clock(who.host));
        let told = Acknowledgement { proves: write.proves, sent, late: false };
        let Some(agent) = self.agent(who) else { return false };
        let (Some(server), Some(session)) = (agent.connection.server, agent.connection.session) else {
            return false;
        };
        if agent.in_flight.is_some() {
            return false;
        }
        let id = agent.next_id();
        agent.in_flight = Some(InFlight { id, sent: now, told, awaited: true });
        let patience = Span::millis(agent.member.acting().patience(sent).0);
        self.has_sent(who, id);
        let event = Event::Write { server, forwarded: None, who, id, session, write: Rc::new(write) };
        self.send(who.host, server, event);
        self.later(patience, Event::WriteLate { who, id });
        true
    }

    /// A write was answered (`Some`), or is waited for no longer.
    pub(crate) fn write_done(&mut self, who: Who, id: u32, answer: Option<Answer>) {
        let host = who.host;
        let mutant = self.mutant;
        let Some(agent) = self.agent(who) else { return };
        let Some(in_flight) = agent.in_flight.filter(|in_flight| in_flight.id == id) else {
            if let Some(left) = agent.connection.take_left(id).filter(|_| answer == Some(Answer::Done)) {
                self.reached.mark("answer through a connection that was left");
                self.answered_late(who, left);
            }
            return;
        };
        if answer.is_some() {
            agent.in_flight = None;
        }
        if matches!(answer, Some(Answer::Done | Answer::Refused)) {
            agent.connection.has_written();
        }
        let counts = match (mutant, in_flight.told.proves) {
            (_, Proof::None) | (Some(Mutant::ForgetRenewals), Proof::Renewed(_)) => false,
            (Some(Mutant::CountUnanswered), _) => answer.is_some(),
            _ => answer == Some(Answer::Done),
        };
        if counts {
            agent.acks.push(in_flight.told);
        }
        if !in_flight.awaited {
            if answer.is_some() {
                self.nudge(host);
            }
            return;
        }
        let Some(agent) = self.agent(who) else { return };
        if answer.is_none()
            && let Some(in_flight) = &mut agent.in_flight
        {
            in_flight.awaited = false;
        }
        let came = match answer {
            Some(Answer::Done) => EffectResult::Done,
            Some(Answer::Refused) => EffectResult::Refused,
            Some(Answer::Lost) | None => EffectResult::Failed,
        };
        self.take_acknowledgements(who);
        self.go_on(who, came);
    }

    /// A write was done whose session had moved to another server by then. What it began is taken up at the next look.
    fn answered_late(&mut self, who: Who, write: InFlight) {
        let renewed = matches!(write.told.proves, Proof::Renewed(_));
        if let Some(agent) = self.agent(who).filter(|_| renewed) {
            agent.acks.push(Acknowledgement { late: true, ..write.told });
        }
        self.nudge(who.host);
    }
}
