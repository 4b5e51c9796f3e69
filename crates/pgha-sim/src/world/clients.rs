//! Simulates the clients that write rows, and the load balancer that routes them.

use pgha_core::types::name::Epoch;

use crate::event::{Event, Who};
use crate::invariant;
use crate::model::network::CLIENTS;
use crate::mutant::Mutant;
use crate::world::World;

impl World {
    /// An operator made a member primary whatever it has: what it lacks was given up by him.
    pub(crate) fn forgive(&mut self, winner: usize, epoch: Epoch) {
        let forced = self.oracle.forced.contains(&(winner, epoch));
        // A copy of what a member once had cannot be told from that member.
        let copied = self.scenario.spare == Some(winner);
        if !copied && !forced {
            return;
        }
        let Some(data) = &self.hosts[winner].pg.data else { return };
        let (has, wal) = (data.at, &self.wal);
        let writes =
            |host: usize| self.hosts[host].pg.server.as_ref().filter(|it| it.promoting.is_some() || it.primary);
        let passed_over = (0..self.scenario.members).filter(|host| *host != winner);
        let passed_over = passed_over.filter_map(|host| Some(Who { host, start: writes(host)?.number }));
        self.oracle.passed_over.extend(passed_over);
        self.oracle.promised.retain(|branch, lsn| {
            *lsn = (*lsn).min(wal.common(has, *branch).unwrap_or(0));
            *lsn > 0
        });
    }

    /// Whether the agent of a host, asked now, would say that it is the primary.
    pub(crate) fn says_primary(&self, host: usize) -> bool {
        let at = &self.hosts[host];
        let ageless = self.is(Mutant::OfferWithoutLease);
        at.on
            && at.frozen_until <= self.now
            && at.agent_frozen_until <= self.now
            && at.agent.as_deref().is_some_and(|agent| agent.is_primary(self.clock(host), ageless))
    }

    /// What the balancer's last check has found; a check that got no answer leaves nobody.
    pub(crate) fn offered_primary(&self) -> Option<usize> {
        (0..self.scenario.members).find(|host| self.network.talks(CLIENTS, *host) && self.says_primary(*host))
    }

    /// A client writes one row: mostly to whom its balancer takes for the primary, now and then to anybody.
    pub(crate) fn client(&mut self, client: u32) {
        invariant::one_primary::check(self);
        invariant::logins::check_repaired(self);
        invariant::fit_successor::check(self);
        invariant::zones::check(self);
        self.pooled_client();
        let again = self.between(300, 1100);
        self.later(again, Event::Client(client));
        let members = self.scenario.members;
        let stray = self.rng.u8(0..8) == 0;
        let believed = self.oracle.believed.get(&client).copied();
        let target = if stray {
            self.rng.usize(0..members)
        } else {
            match self.offered_primary().or(believed) {
                Some(host) => host,
                None => return,
            }
        };
        if !stray {
            self.oracle.believed.insert(client, target);
        }
        self.oracle.sent += 1;
        let write = self.oracle.sent;
        if self.hosts[target].on && self.network.is_up(CLIENTS, target) {
            let delay = self.network.delay(CLIENTS, target, self.now, &mut self.rng);
            self.later(delay, Event::Commit { host: target, write });
        }
    }
}
