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

    /// The balancer sends no new transaction to a member whose agent is stopping it, or does not respond.
    pub(crate) fn begin_transaction(&mut self, host: usize, until: Time) {
        let at = &self.hosts[host];
        let is_offered = self.has_live_agent(host) && !at.agent.as_deref().is_some_and(Agent::is_stopping);
        let Some(server) = at.pg.server.as_ref().filter(|server| is_offered && server.life == Life::Running) else {
            return;
        };
        let (server, now) = (Who { host, start: server.number }, self.now);
        self.pooler.transactions.retain(|(_, until)| *until > now);
        self.pooler.transactions.push((server, until));
    }

    /// Whether a transaction through the pooler is open on the host's current server.
    pub(crate) fn has_open_transaction(&self, host: usize) -> bool {
        let Some(server) = &self.hosts[host].pg.server else { return false };
        let server = Who { host, start: server.number };
        self.pooler.transactions.iter().any(|(on, until)| *on == server && *until > self.now)
    }
}
