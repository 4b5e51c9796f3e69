//! A simulated agent drains the pooler before it stops PostgreSQL, and resets a pooler that was left drained.

use pgha_core::decide::action::Drain;
use pgha_core::types::time::Millis;

use crate::invariant;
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
        let (since, earlier_end) = (self.clock(host), self.last_transaction_end(host));
        if let Some(stop) = self.pooler.stops.get_mut(&host) {
            stop.drain = Some(RunningDrain { since, checkpoint, earlier_end, held_since: None });
        }
        if earlier_end <= self.now || self.is(Mutant::HoldLoginsAtOnce) {
            self.hold_logins(host);
        }
    }

    fn hold_logins(&mut self, host: usize) {
        invariant::drain::check_hold(self, host);
        let now = self.clock(host);
        self.pooler.is_drained = true;
        if let Some(drain) = self.pooler.stops.get_mut(&host).and_then(|stop| stop.drain.as_mut()) {
            drain.held_since = Some(now);
        }
        self.spring(Moment::Drain, host);
    }

    pub(super) fn poll_drain(&mut self, host: usize, mode: Drain) -> DrainProgress {
        let Some(drain) = self.pooler.drain(host) else { return DrainProgress::Finished };
        let is_busy = self.has_open_transaction(host) && (drain.held_since.is_some() || drain.earlier_end > self.now);
        if is_busy && self.clock(host).since(drain.held_since.unwrap_or(drain.since)) < DRAIN_TIMEOUT {
            return DrainProgress::Waiting;
        }
        let is_canceled = is_busy && mode == Drain::Required;
        if !is_canceled && drain.held_since.is_none() {
            if is_busy {
                self.terminate_transactions(host);
            }
            self.hold_logins(host);
            return DrainProgress::Waiting;
        }
        if let Some(stop) = self.pooler.stops.get_mut(&host) {
            (stop.drain, stop.is_canceled) = (None, is_canceled);
        }
        self.pooler.is_drained = false;
        if is_canceled { DrainProgress::Canceled } else { DrainProgress::Finished }
    }

    /// A forced stop would end them anyway, but only after all other clients had waited for them.
    fn terminate_transactions(&mut self, host: usize) {
        invariant::drain::check_stop(self, host);
        self.pooler.transactions.retain(|(on, _)| on.host != host);
    }

    /// The agent that drained the pooler may have died, so a serving primary resets it.
    pub(super) fn reset_pooler(&mut self, host: usize) {
        if self.pooler.is_drained && self.says_primary(host) && !self.is(Mutant::StayDrained) {
            self.pooler.is_drained = false;
        }
    }
}
