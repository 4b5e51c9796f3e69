//! Simulates the restart with which a primary moves ZooKeeper's leader off its host.

use pgha_core::decide::zookeeper_leader::{Placement, Server, ServerRole};
use pgha_core::lease::Lease;

use super::state::World;
use crate::event::{Event, Who};
use crate::invariant;
use crate::mutant::Mutant;

impl World {
    /// Applies the rule at the end of an agent's loop iteration.
    pub(crate) fn move_zookeeper_leader(&mut self, who: Who) {
        if !self.scenario.moves_zookeeper_leader() || self.is(Mutant::KeepZookeeperLeader) {
            return;
        }
        let host = who.host;
        let (now, placement) = (self.clock(host), self.placement(host));
        let overrates_lease = self.is(Mutant::StepDownWithShortLease);
        let Some(agent) = self.agent(who) else { return };
        let Some(turn) = agent.member.turn() else { return };
        let (settings, lease) = (agent.member.settings(), agent.member.lease());
        let overrated = |lease: Lease| lease.promised(now + settings.timing.ttl);
        let believed = if overrates_lease { lease.map(overrated) } else { lease };
        let decision = (&*turn.observation, &turn.reason);
        let Some(step) = agent.separation.step_down(settings, decision, (now, believed), placement) else { return };
        agent.separation.attempted(step.attempts);
        self.hosts[host].step_downs = Some(step.attempts);
        invariant::zookeeper_leader::check_restart(self, host, lease);
        self.say(|world| format!("{} restarts ZooKeeper's leader", world.names[host]));
        self.reached.mark("ZooKeeper's leader moved");
        self.zk.servers[host].up = false;
        self.stop_serving(host);
        self.topology_changed();
        let start = self.between(1500, 6000);
        self.later(start, Event::ServerUp(host));
    }

    /// What the agent on `host` learns from the servers and from the other members.
    fn placement(&self, host: usize) -> Placement {
        let is_reached = |server: usize| {
            let reaches = |member: usize| self.network.talks(member, server) && self.network.has_zookeeper(member);
            self.serves(server) && (0..self.scenario.members).all(reaches)
        };
        let server = |server: usize| {
            let role = match self.zk.leader {
                Some(leader) if leader == server => ServerRole::Leader,
                _ if is_reached(server) || self.is(Mutant::StepDownWithoutSpare) => ServerRole::Follower,
                _ => ServerRole::Other,
            };
            Server { role, is_local: server == host }
        };
        Placement::of(&(0..self.zk.servers.len()).map(server).collect::<Vec<_>>())
    }
}
