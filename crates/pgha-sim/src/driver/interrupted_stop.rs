//! A simulated stop for a switchover is called off, or finds that its candidate is lost.

use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::observation::Outcome;

use super::agent::Agent;
use crate::event::Who;
use crate::world::World;

impl World {
    /// A stop that has signaled PostgreSQL continues.
    pub(super) fn call_off_stop(&mut self, who: Who, why: String) {
        let serves = self.hosts[who.host].pg.server.as_ref().is_some_and(|server| !server.dying);
        if let Some(job) = self.agent(who).and_then(|agent| agent.job.as_mut()).filter(|_| serves) {
            job.interruption = Some(Outcome::Canceled(why));
        }
    }

    /// Whether the running stop is interrupted, and has nothing left to do. It completes a shutdown that has begun.
    pub(super) fn is_stop_interrupted(&mut self, who: Who) -> bool {
        let host = who.host;
        let is_shutting_down = self.hosts[host].pg.server.as_ref().is_some_and(|server| server.dying);
        let stop = self.hosts[host].agent.as_deref().and_then(|agent| agent.member.memory().switchover_stop.as_ref());
        let is_lost = |peer: usize| !self.hosts[peer].on || !self.network.talks(host, peer);
        let candidate = stop.and_then(|stop| stop.candidate.clone());
        let lost = candidate.filter(|name| is_shutting_down && self.number(name).is_some_and(is_lost));
        let Some(job) = self.agent(who).and_then(|agent| agent.job.as_mut()) else { return false };
        if let Some(name) = lost {
            job.interruption = Some(Outcome::Failed(Failure::new(Class::Unreachable, format!("{name} is lost"))));
        }
        job.interruption.is_some() && !is_shutting_down
    }

    /// The outcome of such a stop. `pgha-agent` collects none during an observation.
    pub(super) fn end_interrupted_stop(&mut self, who: Who) -> Option<Outcome> {
        if self.hosts[who.host].agent.as_deref().is_some_and(Agent::is_observing) {
            return None;
        }
        if let Some(stop) = self.pooler.stops.get_mut(&who.host) {
            stop.drain = None;
        }
        let agent = self.agent(who)?;
        let outcome = agent.job.as_mut()?.interruption.take()?;
        let request = agent.member.memory().switchover_stop.as_ref().map(|stop| (who, stop.failover));
        self.lost_candidate = request.filter(|_| matches!(outcome, Outcome::Failed(_)));
        Some(outcome)
    }
}
