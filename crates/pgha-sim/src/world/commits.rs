//! Simulates commits: a row is written, waits for synchronous standbys, and is acknowledged.

use pgha_core::observation::UpgradeStage;

use crate::event::{Event, Who};
use crate::invariant::{self};
use crate::model::postgres::Waiting;
use crate::model::wal::Position;
use crate::time::Span;
use crate::world::World;

impl World {
    /// A client's row arrives, is written, and waits.
    pub(crate) fn commit(&mut self, host: usize, write: u32) {
        let now = self.now;
        if self.scenario.spare == Some(host) {
            // No client knows of it.
            return;
        }
        let Some(server) = self.hosts[host].pg.server.as_ref().filter(|server| server.writable()) else { return };
        if server.stuck_until > now || self.hosts[host].pg.stage() == Some(UpgradeStage::Closed) {
            return;
        }
        let (number, waits) = (server.number, server.defined);
        invariant::upgrade::check_write(self, host);
        self.read(host);
        self.cancel_commits(host);
        let Some(data) = &mut self.hosts[host].pg.data else { return };
        data.at.lsn += self.rng.u64(1..200);
        let at = data.at;
        self.oracle.wrote(Who { host, start: number }, at.branch, now);
        let waiting = Waiting { lsn: at.lsn, write, since: now };
        if waits {
            if let Some(server) = &mut self.hosts[host].pg.server {
                server.waiting.push_back(waiting);
            }
        } else {
            self.acknowledge(host, waiting);
        }
        for member in 0..self.scenario.members {
            let streams = self.hosts[host].pg.server.as_ref().is_some_and(|s| s.senders[member].is_some());
            if streams {
                self.ship(host, member, at.lsn);
            }
        }
        if self.hosts[host].pg.server.as_ref().is_some_and(|server| server.foreign.is_some()) {
            self.later(Span::millis(1), Event::ForeignConfirm { to: Who { host, start: number }, lsn: at.lsn });
        }
    }

    /// A walsender lets those commits go that have waited enough, by its own copy of the setting: that of a member, or the
    /// foreign one.
    pub(super) fn release(&mut self, host: usize, member: Option<usize>) {
        let applies = self.scenario.remote_apply;
        let Some(server) = &mut self.hosts[host].pg.server else { return };
        let sender = member.map_or(&server.foreign, |member| &server.senders[member]);
        let Some(until) = sender.as_ref().and_then(|sender| server.released_by(sender, applies)) else { return };
        server.released = server.released.max(until);
        server.recovered.take_if(|recovered| *recovered <= until);
        let mut freed = Vec::new();
        while server.waiting.front().is_some_and(|waiting| waiting.lsn <= until) {
            freed.extend(server.waiting.pop_front());
        }
        for waiting in freed {
            self.acknowledge(host, waiting);
        }
    }

    /// Postgres tells a client that its row is safe.
    pub(super) fn acknowledge(&mut self, host: usize, waiting: Waiting) {
        let Some(data) = &self.hosts[host].pg.data else { return };
        let at = Position { branch: data.at.branch, lsn: waiting.lsn };
        let number = self.hosts[host].pg.server.as_ref().map_or(0, |server| server.number);
        if self.oracle.passed_over.contains(&Who { host, start: number }) {
            return;
        }
        let altered = self.hosts[host].pg.server.as_ref().is_some_and(|server| server.altered);
        if altered && !self.is_alone_on_record(host) {
            self.oracle.answered(self.now);
            return;
        }
        self.oracle.acknowledged(at, self.now);
        invariant::durability::check_acknowledged(self, host, at);
        invariant::two_hosts::check(self, host, at);
        invariant::sites::check_acknowledged(self, host);
        invariant::link::check_commit(self, waiting.since);
    }
}
