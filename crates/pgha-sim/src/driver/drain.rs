//! A simulated agent drains the pooler before it stops PostgreSQL, and resets a pooler that was left drained.

use pgha_core::decide::action::Drain;
use pgha_core::types::time::Millis;

use crate::model::pooler::{DRAIN_TIMEOUT, RunningDrain};
use crate::mutant::Mutant;
use crate::scenario::Moment;
use crate::world::World;

/// The result of one check of the pooler.
pub(super) enum DrainProgress {
    /// A transaction is still open.
    Waiting,
    /// PostgreSQL may be stopped.
    Finished,
    /// The stop is canceled.
    Canceled,
}

impl World {
    pub(super) fn begin_drain(&mut self, host: usize, checkpoint: Millis) {
        let since = self.clock(host);
        self.pooler.is_drained = true;
        if let Some(stop) = self.pooler.stops.get_mut(&host) {
            stop.drain = Some(RunningDrain { since, checkpoint });
        }
        self.spring(Moment::Drain, host);
    }

    pub(super) fn poll_drain(&mut self, host: usize, mode: Drain) -> DrainProgress {
        let (now, is_busy) = (self.clock(host), self.has_open_transaction(host));
        let Some(stop) = self.pooler.stops.get_mut(&host) else { return DrainProgress::Finished };
        if is_busy && stop.drain.is_some_and(|drain| now.since(drain.since) < DRAIN_TIMEOUT) {
            return DrainProgress::Waiting;
        }
        stop.drain = None;
        stop.is_canceled = is_busy && mode == Drain::Required;
        self.pooler.is_drained = false;
        if stop.is_canceled { DrainProgress::Canceled } else { DrainProgress::Finished }
    }

    /// The agent that drained the pooler may have died, so a serving primary resets it.
    pub(super) fn reset_pooler(&mut self, host: usize) {
        if self.pooler.is_drained && self.says_primary(host) && !self.is(Mutant::StayDrained) {
            self.pooler.is_drained = false;
        }
    }
}
