//! Simulates the agents' work on replication slots, and the consumers of slots.

use std::collections::BTreeSet;

use pgha_core::types::name::SlotName;

use crate::event::{Event, Who};
use crate::invariant;
use crate::model::network::CLIENTS;
use crate::model::postgres::{Life, Server};
use crate::model::slots::{Kind, MOST, Slot, SlotWork};
use crate::scenario::{Focus, Moment, Sites};
use crate::world::World;

/// Errors that a consumer gets before an operator recreates its slot.
const NOTICED: u32 = 15;

impl World {
    /// Physical slots are made where the last checkpoint began (`ReplicationSlotReserveWal`).
    pub(crate) fn create_slots(&mut self, host: usize, slots: BTreeSet<SlotName>) {
        let pg = &mut self.hosts[host].pg;
        let (Some(data), Some(_)) = (&mut pg.data, &pg.server) else { return };
        for name in slots {
            let member = self.names.iter().position(|member| member.owns(&name));
            let kind = member.map_or(Kind::Physical, Kind::Member);
            data.slots.create(name, Slot::new(kind, data.redo));
        }
    }

    pub(crate) fn create_placeholders(&mut self, host: usize, slots: BTreeSet<SlotName>) {
        let pg = &mut self.hosts[host].pg;
        let (Some(data), Some(server)) = (&mut pg.data, &pg.server) else { return };
        for name in slots {
            if !server.primary {
                data.slots.remove(&name, server);
            }
            data.slots.create(name, Slot::new(Kind::Placeholder, 0));
        }
    }

    pub(crate) fn drop_slots(&mut self, host: usize, slots: &BTreeSet<SlotName>) {
        let pg = &mut self.hosts[host].pg;
        let (Some(data), Some(server)) = (&mut pg.data, &pg.server) else { return };
        let is_primary = server.primary;
        let dropped: Vec<_> = slots.iter().filter_map(|name| data.slots.remove(name, server)).collect();
        for (member, slot) in dropped {
            if !slot.is_invalidated(is_primary) {
                invariant::member_slots::check_dropped(self, host, member);
            }
            let of_use = !slot.is_lost();
            if of_use && invariant::wal_retained::leads(self, host) {
                invariant::wal_retained::check_dropped(self, host, member);
            } else if let Some(server) = &mut self.hosts[host].pg.server {
                // It has been away for too long already; or a standby, through which others streamed while nobody led, has
                // promised nothing.
                server.left[member] = None;
            }
        }
    }

    /// Begins work on slots, unless some is under way.
    pub(crate) fn begin_slot_work(&mut self, who: Who, work: SlotWork) {
        let Some(agent) = self.agent(who) else { return };
        if !std::mem::replace(&mut agent.works_on_slots, true) {
            // Decoding all the WAL in between may take its time, as may transactions that a new slot waits for.
            let most = if self.rng.u8(0..32) == 0 { 8000 } else { 100 };
            let takes = self.between(2, most);
            self.later(takes, Event::SlotWork { who, work: Box::new(work) });
        }
    }

    pub(crate) fn slot_work(&mut self, who: Who, work: SlotWork) {
        let Some(agent) = self.agent(who) else { return };
        agent.works_on_slots = false;
        if let SlotWork::Create(slots) = &work {
            agent.creatable.retain(|name| !slots.contains(name));
        }
        let (host, now, lacks_plugin) = (who.host, self.now, self.lacks_plugin());
        let pg = &mut self.hosts[host].pg;
        let (Some(data), Some(server)) = (&mut pg.data, &pg.server) else { return };
        if server.life != Life::Running {
            return;
        }
        match work {
            SlotWork::Try(slots) if server.primary && !lacks_plugin => {
                if let Some(agent) = self.agent(who) {
                    agent.creatable.extend(slots);
                }
            }
            SlotWork::Create(slots) if server.primary && !lacks_plugin => {
                let at = data.at;
                for name in &slots {
                    data.slots.create(name.clone(), Slot::logical(at.lsn, 0, self.scenario.has_failover_slots()));
                }
                self.say(|world| format!("{}: makes {slots:?} at {at:?}", world.names[host]));
                for consumer in self.consumers.iter_mut().filter(|it| slots.contains(&it.slot)) {
                    if std::mem::take(&mut consumer.is_unheard_of) || consumer.made.is_empty() {
                        consumer.made.push(at);
                    }
                }
                self.spring(Moment::NewSlot, host);
            }
            // Postgres 15 makes none on a standby.
            SlotWork::Try(_) | SlotWork::Create(_) => {}
            SlotWork::Advance(slots) => {
                let end = server.replayed(data, now);
                for (name, to) in slots {
                    data.slots.advance(&name, to.0.min(end), server);
                }
            }
        }
    }

    /// With [`Focus::NewSlot`], no logical slot can be created before the ambush is set.
    fn lacks_plugin(&self) -> bool {
        self.scenario.focus == Some(Focus::NewSlot)
            && !self.faults_over
            && self.ambushes.iter().all(|(moment, _)| *moment != Moment::NewSlot)
            && self.consumers.iter().all(|consumer| consumer.creates_slot || consumer.made.is_empty())
    }

    /// A consumer's turn: it reads on, connects, or stays away for a while.
    pub(crate) fn consume(&mut self, index: usize) {
        // In the end it does not: a slot that is given up is made anew, and its copies take their time.
        let away = self.rng.u8(0..48) == 0 && !self.faults_over && self.may_leave(index);
        let again = if away { self.between(5000, 60_000) } else { self.between(300, 1500) };
        self.later(again, Event::Consume(index));
        self.synchronize_slots();
        let now = self.now;
        let name = self.consumers[index].slot.clone();
        let reads = self.consumers[index].reads.filter(|who| self.is_read(*who));
        if let Some(who) = self.consumers[index].reads.filter(|_| away || reads.is_none()) {
            self.consumers[index].reads = None;
            if let Some(data) = &mut self.hosts[who.host].pg.data {
                data.slots.attach(&name, None);
                if away && self.scenario.slots_overflow && self.consumers[index].logical {
                    data.slots.invalidate(&name);
                }
            }
        }
        let Some(host) = reads.map(|who| who.host).or_else(|| self.offered_primary()).filter(|_| !away) else { return };
        let pg = &mut self.hosts[host].pg;
        let Some(server) = pg.server.as_ref().filter(|it| it.writable() && it.stuck_until <= now) else { return };
        let Some(data) = &mut pg.data else { return };
        let consumer = &mut self.consumers[index];
        if consumer.creates_slot && !data.slots.exists(&name) {
            data.slots.create(name.clone(), Slot::logical(data.at.lsn, 0, self.scenario.has_failover_slots()));
            consumer.made.extend(Some(data.at).filter(|_| !consumer.published));
        }
        let Some(slot) = data.slots.usable(&name) else {
            self.consumers[index].errors += 1;
            if self.consumers[index].errors >= NOTICED {
                self.recreate_lost_slot(index);
            }
            return;
        };
        self.consumers[index].errors = 0;
        let (number, from, at, limit) = (server.number, slot.position, data.at, data.slots.sendable(slot));
        data.slots.attach(&name, Some(number));
        if reads.is_none() {
            self.consumers[index].reads = Some(Who { host, start: number });
            self.say(|world| {
                let has = &world.consumers[index].has;
                format!("{name} is read on {} from {from} on; its consumer has {has:?}", world.names[host])
            });
            invariant::consumer::check(self, index, host, from);
            invariant::failover_slots::check_consumer(self, index, host);
        }
        let end = if self.rng.u8(0..4) == 0 { from + (at.lsn.saturating_sub(from)) / 2 } else { at.lsn };
        let end = end.min(limit.max(from));
        let end = if self.consumers[index].logical { self.decode(host, from, end) } else { end };
        if let Some(data) = &mut self.hosts[host].pg.data {
            data.slots.consumed(&name, number, end);
        }
        if !self.faults_over {
            self.consumers[index].settled = end;
        }
        // What it has read twice it had before.
        let known = self.consumers[index].known(&self.wal, at).unwrap_or(0);
        let has = self.wal.on_the_way(at.branch, known.max(end));
        self.consumers[index].has.retain(|had| !self.wal.contains(has, *had));
        self.consumers[index].has.push(has);
    }

    /// Whether a consumer may stay away. Exceeding `max_slot_wal_keep_size` is a fault, which some histories must not have.
    fn may_leave(&self, index: usize) -> bool {
        let data = self.offered_primary().and_then(|host| self.hosts[host].pg.data.as_ref());
        let lag = data.and_then(|data| {
            Some(data.at.lsn.saturating_sub(data.slots.usable(&self.consumers[index].slot)?.position))
        });
        !matches!(self.scenario.sites, Some((Sites::Switchovers, _))) || lag.is_some_and(|lag| lag < MOST / 4)
    }

    /// An operator follows the advice of the finding `logical_slot_lost`, and resynchronizes the consumer.
    pub(crate) fn recreate_lost_slot(&mut self, index: usize) {
        let Some(host) = self.offered_primary() else { return };
        let (consumer, pg) = (&mut self.consumers[index], &mut self.hosts[host].pg);
        let Some(data) = pg.data.as_mut().filter(|_| pg.server.as_ref().is_some_and(Server::writable)) else { return };
        let is_listed = self.zk.committed.cluster.status.logical_slots.contains_key(&consumer.slot);
        let is_blocked = consumer.creates_slot && data.slots.exists(&consumer.slot);
        if !(is_listed || is_blocked) || data.slots.usable(&consumer.slot).is_some() {
            return;
        }
        let (name, at) = (consumer.slot.clone(), data.at);
        data.slots.recreate(name.clone(), Slot::logical(at.lsn, 0, self.scenario.has_failover_slots()));
        consumer.made.push(at);
        // The slot has delivered what is given up here. If a forced promotion brings that back, the consumer is ahead of the fork.
        consumer.made.extend(consumer.has.extract_if(.., |had| !self.wal.contains(at, *had)));
        self.say(|world| format!("{}: an operator recreates {name} at {at:?}", world.names[host]));
    }

    /// An operator recreates each logical slot on the primary with another plugin, and resynchronizes its consumer.
    pub(crate) fn change_slot_plugin(&mut self) {
        let Some(host) = self.offered_primary() else { return };
        let pg = &mut self.hosts[host].pg;
        let Some(data) = pg.data.as_mut().filter(|_| pg.server.as_ref().is_some_and(Server::writable)) else { return };
        for consumer in self.consumers.iter_mut().filter(|consumer| consumer.logical) {
            let Some(source) = data.slots.usable(&consumer.slot).map(|slot| slot.source) else { continue };
            data.slots.recreate(consumer.slot.clone(), Slot::logical(data.at.lsn, source + 1, false));
            consumer.made.push(data.at);
            consumer.reads = None;
        }
    }

    /// An operator drops a standby's copies of the logical slots.
    pub(crate) fn drop_slot_copies(&mut self, host: usize) {
        if self.hosts[host].pg.server.as_ref().is_some_and(|server| !server.primary) {
            let slots = self.consumers.iter().filter(|it| it.logical).map(|it| it.slot.clone()).collect();
            self.drop_slots(host, &slots);
            self.nudge(host);
        }
    }

    /// A standby's copies lack their snapshots, or its agent has repaired them.
    pub(crate) fn set_copies_incomplete(&mut self, host: usize, incomplete: bool) {
        let pg = &mut self.hosts[host].pg;
        let is_standby = pg.server.as_ref().is_some_and(|server| !server.primary);
        if let Some(data) = &mut pg.data {
            data.slots.set_incomplete(incomplete && is_standby);
            self.nudge(host);
        }
    }

    /// Whether a consumer can go on reading from a server.
    fn is_read(&self, who: Who) -> bool {
        let at = &self.hosts[who.host];
        let serves = at.pg.server.as_ref().is_some_and(|server| server.number == who.start && server.writable());
        serves && at.on && at.frozen_until <= self.now && self.network.talks(CLIENTS, who.host)
    }
}
