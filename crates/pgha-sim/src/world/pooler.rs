//! Simulates the clients of the pooler, whose transactions take time.

use crate::driver::agent::Agent;
use crate::event::Who;
use crate::model::postgres::Life;
use crate::time::Time;
use crate::world::World;

impl World {
    /// A client begins a short transaction on some member: a write on the primary, or a read on a standby.
    pub(crate) fn pooled_client(&mut self) {
        if self.scenario.has_pooler {
            let host = self.rng.usize(0..self.scenario.members);
            let lasts = self.between(1, 1500);
            self.begin_transaction(host, self.now + lasts);
        }
    }

    /// The balancer sends no new transaction to a member whose agent does not respond, or is stopping it and no longer waits for
    /// earlier transactions.
    pub(crate) fn begin_transaction(&mut self, host: usize, until: Time) {
        let at = &self.hosts[host];
        let waits = self.pooler.drain(host).is_some_and(|drain| drain.held_since.is_none());
        let is_offered = self.has_live_agent(host) && (waits || !at.agent.as_deref().is_some_and(Agent::is_stopping));
        let Some(server) = at.pg.server.as_ref().filter(|server| is_offered && server.life == Life::Running) else {
            return;
        };
        let (server, now) = (Who { host, start: server.number }, self.now);
        self.pooler.transactions.retain(|(_, until)| *until > now);
        self.pooler.transactions.push((server, until));
    }

    /// Whether a transaction through the pooler is open on the host's current server.
    pub(crate) fn has_open_transaction(&self, host: usize) -> bool {
        self.last_transaction_end(host) > self.now
    }

    /// When the last of them ends; now if there is none.
    pub(crate) fn last_transaction_end(&self, host: usize) -> Time {
        let server = self.hosts[host].pg.server.as_ref().map(|server| Who { host, start: server.number });
        let open = self.pooler.transactions.iter().filter(|(on, _)| Some(*on) == server);
        open.map(|(_, until)| *until).fold(self.now, Time::max)
    }
}
