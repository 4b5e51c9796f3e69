//! Simulates the server library: what clients and consumers see of commits that wait for a standby.

use pgha_preload::answer::{Answer, Lease, Primary, Uptime};

use crate::event::Who;
use crate::invariant;
use crate::model::wal::Position;
use crate::mutant::Mutant;
use crate::time::Span;
use crate::world::World;

/// A driver cancels a commit after this time.
const QUERY_TIMEOUT: Span = Span::millis(500);

impl World {
    /// A client reads before it writes. If the answer needs a round trip, that write is its marker.
    pub(super) fn read(&mut self, host: usize) {
        let at = &self.hosts[host];
        let Some(server) = at.pg.server.as_ref().filter(|_| self.is_guaranteed(host)) else { return };
        let lease = at.lease_file.as_ref().map_or_else(Lease::default, |record| {
            let own = record.lease.read_until(&self.timing_of_agents());
            let read_until = if self.is(Mutant::AnswerUntilFenced) { record.fence_at } else { own };
            Lease { read_until: Uptime(read_until.0), fence_at: Uptime(record.fence_at.0) }
        });
        let recovered = server.recovered.filter(|_| server.defined);
        let shows_unconfirmed = recovered.is_some() && !self.is(Mutant::ShowRecoveredCommits);
        let primary = Primary { lease, is_synchronous: server.defined, shows_unconfirmed };
        if primary.answer(Uptime(self.clock(host).0)) == Answer::Now {
            invariant::answers::check(self, host);
            if let Some(lsn) = recovered {
                self.show(host, lsn);
            }
        }
    }

    /// Clients cancel the commits that have waited too long, which changes nothing.
    pub(super) fn cancel_commits(&mut self, host: usize) {
        let (now, obeys) = (self.now, self.is(Mutant::ObeyCancel));
        let Some(server) = self.hosts[host].pg.server.as_mut().filter(|_| obeys) else { return };
        if let Some(oldest) = server.waiting.front().copied().filter(|it| now.since(it.since) > QUERY_TIMEOUT) {
            server.waiting.pop_front();
            self.acknowledge(host, oldest);
        }
    }

    /// How far a logical consumer gets that would read from `from` to `end`.
    pub(super) fn decode(&mut self, host: usize, from: u64, end: u64) -> u64 {
        let Some(server) = self.hosts[host].pg.server.as_ref().filter(|server| server.defined) else { return end };
        let waits = !self.is(Mutant::DecodeUnconfirmed) && !self.is(Mutant::ConsumersRunAhead);
        let end = if waits { end.min(server.released.max(from)) } else { end };
        if end > from && self.is_guaranteed(host) {
            self.show(host, end);
        }
        end
    }

    /// What has been seen must survive like an acknowledged commit.
    fn show(&mut self, host: usize, lsn: u64) {
        if let Some(data) = &self.hosts[host].pg.data {
            self.oracle.shown(Position { branch: data.at.branch, lsn });
        }
    }

    /// An operator has neither forced a failover from this server nor changed what its commits wait for.
    fn is_guaranteed(&self, host: usize) -> bool {
        self.hosts[host].pg.server.as_ref().is_some_and(|server| {
            !server.altered && !self.oracle.passed_over.contains(&Who { host, start: server.number })
        })
    }
}
