//! Turns a correlated disturbance into faults of single hosts, which do not begin and end at quite the same instant.

use crate::event::Event;
use crate::scenario::{Disturbance, Fault, Planned};
use crate::time::Span;
use crate::world::World;

impl World {
    pub(super) fn disturb(&mut self, disturbance: Disturbance, lasts: Span) {
        // In failsafe mode the primary may be without the leader lock.
        let is_standby = |host: &usize| self.zk.committed.cluster.epoch.leader.as_ref() != Some(&self.names[*host]);
        let members = 0..self.scenario.members;
        let faults: Vec<Fault> = match disturbance {
            Disturbance::ZooKeeperUnreachable => members.map(Fault::LoseZooKeeper).collect(),
            Disturbance::Network => (0..self.hosts.len()).map(Fault::Isolate).collect(),
            Disturbance::HostsPaused => members.map(Fault::Freeze).collect(),
            Disturbance::StandbysPaused => members.filter(is_standby).map(Fault::Freeze).collect(),
            Disturbance::AgentsPaused => members.map(Fault::FreezeAgent).collect(),
            Disturbance::Storage => members.map(Fault::FreezePostgres).chain([Fault::StallCommits]).collect(),
        };
        for fault in faults {
            let at = self.now + self.between(0, 20);
            let lasts = Span(lasts.0 + self.between(0, self.timing.heartbeat.0 / 4).0);
            let index = self.scenario.faults.len();
            self.scenario.faults.push(Planned { at, lasts, fault });
            self.queue.push(at, Event::Fault(index));
            self.queue.push(at + lasts, Event::FaultEnd(index));
        }
    }
}
