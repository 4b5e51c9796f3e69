//! Simulates an operator who runs `pghactl continue-alone` when commits hang.

use pgha_core::wire::{SyncRecord, Znode};
use pgha_member::transaction::{Step, Transaction};

use crate::oracle::Waiver;
use crate::time::Span;
use crate::world::World;

/// How long commits hang before the operator acts.
const PATIENCE: Span = Span::secs(4);

impl World {
    /// The primary on `host` reports that commits wait. In every other history, the operator waits too.
    pub(crate) fn continue_alone(&mut self, host: usize) {
        if self.scenario.seed.is_multiple_of(2) || self.now.since(self.oracle.last) < PATIENCE {
            return;
        }
        let Some(sync) = self.hosts[host].agent.as_deref().and_then(|agent| Some(&agent.seen()?.cluster.sync)) else {
            return;
        };
        if sync.alone || !sync.is_led_by(&self.names[host]) {
            return;
        }
        let record = SyncRecord { alone: true, ..SyncRecord::clone(sync) };
        let write = Transaction::of([Step::put(Znode::Sync, &*record.render(), sync.version)]);
        if self.operate(&write) {
            self.oracle.waivers.insert(host, Waiver::Given);
            self.say(|world| format!("the operator lets {} continue alone", world.names[host]));
        }
    }
}
