//! Simulates the cgroup freezer. A frozen server is one that hangs with no end in sight.

use pgha_core::observation::Freezer;

use crate::invariant;
use crate::model::postgres::Frozen;
use crate::time::Time;
use crate::world::World;

/// Events that are put off until then wait for a thaw or for the server's death.
pub(super) const INDEFINITELY: Time = Time(u64::MAX);

impl World {
    pub(crate) fn freezer(&self, host: usize) -> Freezer {
        match &self.hosts[host].pg.server {
            Some(server) if server.frozen.is_some() => Freezer::Frozen,
            Some(_) => Freezer::Ready,
            None => Freezer::Unavailable,
        }
    }

    pub(crate) fn freeze_postgres(&mut self, host: usize) {
        let Some(server) = self.hosts[host].pg.server.as_mut().filter(|server| server.frozen.is_none()) else { return };
        let stuck_until = std::mem::replace(&mut server.stuck_until, INDEFINITELY);
        server.frozen = Some(Frozen { stuck_until, superseded: false });
        self.frozen_until = INDEFINITELY;
        self.say(|world| format!("{}: Postgres is frozen", world.names[host]));
        invariant::ridden_out::check_frozen(self);
    }

    pub(crate) fn thaw_postgres(&mut self, host: usize) {
        let Some(server) = self.hosts[host].pg.server.as_mut() else { return };
        let Some(frozen) = server.frozen.take() else { return };
        server.stuck_until = frozen.stuck_until;
        self.say(|world| format!("{}: Postgres is thawed", world.names[host]));
        self.reached.mark("thawed");
        invariant::thaw::check(self, host, frozen);
        invariant::one_writer::check(self, host);
        self.unpark();
    }

    /// Retries the events that waited for a frozen server.
    pub(super) fn unpark(&mut self) {
        for event in std::mem::take(&mut self.parked) {
            self.queue.push(self.now, event);
        }
    }
}
