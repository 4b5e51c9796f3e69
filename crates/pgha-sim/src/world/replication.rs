//! Simulates streaming replication: WAL on its way to standbys, and their confirmations.

use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::types::name::StreamName;

use crate::model::postgres::{Life, Sender, SyncNames};
use crate::model::slots::Kind;
use crate::model::wal::Position;
use crate::mutant::Mutant;
use crate::scenario::Defect;
use crate::time::Span;
use crate::violation::Violation;
use crate::world::World;
use crate::{
    event::{Event, Who},
    model::site::REMOTE,
};

/// `wal_sender_timeout` and `wal_receiver_timeout`.
pub(super) const SILENCE: Span = Span::secs(5);
/// How often a stream is looked at.
const LOOK: Span = Span::millis(600);
/// How late WAL reaches a throttled standby.
const THROTTLE: Span = Span::secs(3);

impl World {
    /// Both ends of the stream to `member` look at it: connect, ship what is left, or give it up.
    pub(crate) fn stream(&mut self, member: usize) {
        self.later(LOOK, Event::Stream { member });
        self.attach_impostor(member);
        self.end_dead_senders(member);
        self.keep_wal(member);
        self.replay_running_transactions(member);
        let now = self.now;
        let at = &self.hosts[member];
        let Some(server) = at.pg.server.as_ref().filter(|server| server.life == Life::Running && !server.primary)
        else {
            return;
        };
        if at.frozen_until > now || server.stuck_until > now {
            return;
        }
        let (receiver, heard, upstream) = (server.receiver, server.heard, server.follows);
        let is_replaying = server.replays_until > now;
        self.replay_due(member);
        match receiver {
            Some((from, _)) if from >= REMOTE => {}
            Some((from, number)) => {
                let alive = self.hosts[from]
                    .pg
                    .server
                    .as_ref()
                    .is_some_and(|server| server.number == number && server.senders[member].is_some());
                let talks = self.network.talks(from, member);
                let reset = !alive && self.hosts[from].on && talks;
                if reset || now.since(heard) > SILENCE {
                    self.disconnect(member);
                } else if alive && talks && self.moves(from) {
                    if let Some(server) = &mut self.hosts[member].pg.server {
                        server.heard = now;
                    }
                    if let Some(primary) = &mut self.hosts[from].pg.server {
                        primary.confirmed[member] = now;
                    }
                    let end = self.hosts[from].pg.data.as_ref().map_or(0, |data| data.at.lsn);
                    let has = self.hosts[member].pg.data.as_ref().map_or(0, |data| data.at.lsn);
                    if end > has {
                        self.ship(from, member, end);
                    }
                }
            }
            None if is_replaying || self.has_backlog(member) => {}
            None => {
                self.restore(member);
                self.restore_from_other_site(member);
                if let Some(upstream) = upstream.filter(|it| *it < REMOTE && !self.has_backlog(member)) {
                    self.connect_stream(member, upstream);
                }
            }
        }
    }

    pub(crate) fn moves(&self, host: usize) -> bool {
        let at = &self.hosts[host];
        at.on && at.frozen_until <= self.now && at.pg.server.as_ref().is_some_and(|s| s.stuck_until <= self.now)
    }

    /// Walsenders of standbys that are gone, or that were not heard of for too long.
    fn end_dead_senders(&mut self, member: usize) {
        let now = self.now;
        let number = self.hosts[member].pg.server.as_ref().map(|server| server.number);
        let receiver = self.hosts[member].pg.server.as_ref().and_then(|server| server.receiver);
        let is_slotless = self.hosts[member].pg.server.as_ref().is_some_and(|server| server.is_slotless);
        for host in 0..self.hosts.len() {
            let reachable = self.network.talks(host, member) && self.hosts[member].on;
            if !self.moves(host) {
                continue;
            }
            let pg = &mut self.hosts[host].pg;
            let Some(server) = &mut pg.server else { continue };
            if server.senders[member].is_none() {
                continue;
            }
            // A checkpoint terminates the walsender of a slot that it invalidates.
            let has_slot = is_slotless || pg.data.as_ref().is_some_and(|data| data.slots.has(Kind::Member(member)));
            let connected = number.is_some() && receiver == Some((host, server.number));
            if !has_slot || (!connected && reachable) || now.since(server.confirmed[member]) > SILENCE {
                let sender = server.senders[member].take();
                server.left[member] = sender.map(|sender| (now, sender.flushed));
            }
        }
    }

    fn disconnect(&mut self, member: usize) {
        if let Some(server) = &mut self.hosts[member].pg.server {
            server.receiver = None;
        }
    }

    /// Which start of a server could stream to a member, and where both are; or what its walreceiver says.
    pub(crate) fn walsender(&self, member: usize, upstream: usize) -> Result<(u32, Position, Position), Failure> {
        let declines = |class, words| Err(Failure::new(class, words));
        let (source, target) = (&self.hosts[upstream].pg, &self.hosts[member].pg);
        let answers = self.network.talks(upstream, member)
            && self.moves(upstream)
            && !self.has_defect(upstream, Defect::PortClosed);
        // A standby hands on what it has.
        let server =
            source.server.as_ref().filter(|server| answers && server.life == Life::Running && !server.is_closed);
        let (Some(server), Some(theirs), Some(mine)) = (server, &source.data, &target.data) else {
            return declines(Class::Unreachable, "could not connect to the primary server");
        };
        if !theirs.slots.has(Kind::Member(member)) && !target.server.as_ref().is_some_and(|it| it.is_slotless) {
            return declines(Class::Refused, "replication slot does not exist");
        }
        if !self.wal.accepts(theirs.at, mine.at) {
            return declines(Class::Data, "requested starting point is not in this server's history");
        }
        Ok((server.number, theirs.at, mine.at))
    }

    fn connect_stream(&mut self, member: usize, upstream: usize) {
        let now = self.now;
        if upstream == member {
            return;
        }
        let Ok((number, theirs, mine)) = self.walsender(member, upstream) else { return };
        if !self.has_wal(upstream, member) {
            return;
        }
        // Numbers fit. Do the histories?
        if !self.wal.contains(theirs, mine) {
            let text = format!(
                "{} streams from {} at {mine:?}, which is not in its history ({theirs:?})",
                self.names[member], self.names[upstream]
            );
            self.violate(Violation::new("one history", text));
            return;
        }
        let names = SyncNames::parse(&self.hosts[upstream].pg.configured);
        let name = self.hosts[member].pg.stream.as_ref().map(|stream| stream.as_str().to_owned()).unwrap_or_default();
        if let Some(server) = &mut self.hosts[member].pg.server {
            server.receiver = Some((upstream, number));
            server.heard = now;
        }
        if let Some(primary) = &mut self.hosts[upstream].pg.server {
            let (flushed, behind, connected) = (mine.lsn, theirs.lsn, now.0);
            let replayed = flushed;
            primary.senders[member] =
                Some(Sender { name, connected, flushed, replayed, names, streaming: false, behind });
            primary.confirmed[member] = now;
        }
        self.ship(upstream, member, theirs.lsn);
    }

    /// WAL goes to a standby.
    pub(super) fn ship(&mut self, from: usize, to: usize, lsn: u64) {
        let (Some(primary), Some(standby)) = (&self.hosts[from].pg.server, &self.hosts[to].pg.server) else { return };
        let (from_who, to_who) = (Who { host: from, start: primary.number }, Who { host: to, start: standby.number });
        if !self.network.is_up(from, to) {
            return;
        }
        let delay = self.network.delay(from, to, self.now, &mut self.rng);
        // What a standby lacks takes its time; and now and then its disk does.
        let has = self.hosts[to].pg.data.as_ref().map_or(lsn, |data| data.at.lsn);
        let stall = if self.rng.u8(0..64) == 0 { self.rng.u64(20_000..400_000) } else { 0 };
        let write = Span(self.rng.u64(200..3000) + lsn.saturating_sub(has) * 20 + stall);
        let is_throttled = primary.primary && self.hosts[to].throttled_until > self.now;
        let throttle = if is_throttled { THROTTLE } else { Span(0) };
        self.later(Span(delay.0 + write.0 + throttle.0), Event::Ship { from: from_who, to: to_who, lsn });
    }

    pub(crate) fn shipped(&mut self, from: Who, to: Who, lsn: u64) {
        let now = self.now;
        let Some(server) = self.server(to) else { return };
        if server.receiver != Some((from.host, from.start)) || server.primary || server.life == Life::Stopping {
            return;
        }
        server.heard = now;
        // What was sent stays what it was, also when the sender has died since.
        let branch = match &self.hosts[from.host].pg.server {
            Some(primary) if primary.number == from.start => {
                self.hosts[from.host].pg.data.as_ref().map(|data| data.at.branch)
            }
            _ => self.oracle.branch_of(from),
        };
        let Some(branch) = branch else { return };
        // A standby that hands WAL on may have followed another branch since it sent this.
        let ahead = if self.hosts[from.host].pg.server.as_ref().is_some_and(|it| it.primary) {
            Position { branch, lsn }
        } else {
            self.wal.on_the_way(branch, lsn)
        };
        let branch = ahead.branch;
        let timeline = self.wal.timeline(branch);
        let Some(data) = &mut self.hosts[to.host].pg.data else { return };
        if !self.wal.contains(ahead, data.at) {
            if data.at.branch == branch {
                // An older packet than what is here.
                return self.confirm(to.host, from, lsn);
            }
            return;
        }
        if self.defers(to.host, ahead) {
            return self.confirm(to.host, from, lsn);
        }
        let Some(data) = &mut self.hosts[to.host].pg.data else { return };
        data.at = ahead;
        match self.rng.u8(0..32) {
            0 => {
                data.checkpoint_timeline = timeline;
                data.catch_up(&self.wal);
            }
            1..=4 => data.catch_up(&self.wal),
            _ => {}
        }
        self.confirm(to.host, from, lsn);
        let relayed = self.hosts[to.host].pg.server.as_ref();
        let relayed: Vec<usize> = (0..self.scenario.members)
            .filter(|member| relayed.is_some_and(|it| it.senders[*member].is_some()))
            .collect();
        for member in relayed {
            self.ship(to.host, member, lsn);
        }
    }

    fn confirm(&mut self, standby: usize, primary: Who, lsn: u64) {
        if self.network.is_up(standby, primary.host) {
            let delay = self.network.delay(standby, primary.host, self.now, &mut self.rng);
            self.later(delay, Event::Confirm { from: standby, to: primary, lsn });
        }
    }

    pub(crate) fn confirmed(&mut self, from: usize, to: Who, lsn: u64) {
        let now = self.now;
        let replays = self.hosts[from].replay_paused_until <= now;
        let Some(server) = self.server(to) else { return };
        let Some(sender) = &mut server.senders[from] else { return };
        sender.flushed = sender.flushed.max(lsn);
        if replays {
            sender.replayed = sender.flushed;
        }
        sender.streaming |= lsn >= sender.behind;
        server.confirmed[from] = now;
        let feedback = self.scenario.has_logical_slots();
        if let Some(data) = &mut self.hosts[to.host].pg.data {
            data.slots.confirm(from, lsn, feedback);
        }
        self.release(to.host, Some(from));
    }

    /// Replay goes on that an operator had paused; the standby tells everybody that it streams to.
    pub(crate) fn resume_replay(&mut self, member: usize) {
        for host in 0..self.hosts.len() {
            let server = self.hosts[host].pg.server.as_mut();
            if let Some(sender) = server.and_then(|server| server.senders[member].as_mut()) {
                sender.replayed = sender.flushed;
                self.release(host, Some(member));
            }
        }
    }

    /// The name under which a server of this member, or one that passes for it, streams.
    pub(crate) fn stream_of(&self, member: usize, host: usize, start: u32) -> Option<StreamName> {
        let token =
            if self.is(Mutant::TrustNames) { "0".repeat(StreamName::TOKEN) } else { format!("{host:02}{start:010}") };
        StreamName::new(self.names[member].clone(), &token)
    }

    /// It connects to every primary that there is, and receives whatever it is sent.
    fn attach_impostor(&mut self, host: usize) {
        let (now, pg) = (self.now, &mut self.hosts[host].pg);
        let Some(server) = pg.server.as_mut().filter(|server| server.writable()) else { return };
        if server.foreign.as_ref().map(|sender| &sender.name) == self.impostor.as_ref() {
            return;
        }
        let wanted = self.impostor.clone();
        let (names, at) = (SyncNames::parse(&pg.configured), pg.data.as_ref().map_or(0, |data| data.at.lsn));
        server.foreign = wanted.map(|name| Sender {
            name,
            connected: now.0,
            flushed: at,
            replayed: at,
            names,
            streaming: true,
            behind: at,
        });
        self.release(host, None);
    }

    pub(crate) fn foreign_confirmed(&mut self, to: Who, lsn: u64) {
        let Some(sender) = self.server(to).and_then(|server| server.foreign.as_mut()) else { return };
        sender.flushed = sender.flushed.max(lsn);
        sender.replayed = sender.flushed;
        self.release(to.host, None);
    }
}
