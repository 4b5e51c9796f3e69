//! Simulates a transaction with more than 64 subtransactions. A standby that starts from a checkpoint during it replays and
//! streams, but accepts no connections until a primary's WAL shows its end (`ProcArrayApplyRecoveryInfo`).

use crate::invariant;
use crate::model::postgres::Server;
use crate::scenario::Transaction;
use crate::time::Time;
use crate::world::World;

impl World {
    pub(crate) fn begin_subtransactions(&mut self, transaction: Transaction, until: Time) {
        self.subtransactions = Some((transaction, until));
    }

    /// A server begins to accept writes. Only a prepared transaction outlives the previous one.
    pub(super) fn abort_subtransactions(&mut self) {
        self.subtransactions.take_if(|(transaction, _)| *transaction == Transaction::Open);
    }

    /// Updates what a member's WAL shows of the transaction. Without a primary that does not change.
    pub(super) fn replay_running_transactions(&mut self, member: usize) {
        let at = |host: usize| self.hosts[host].pg.data.as_ref().map(|data| data.at);
        let is_followed = |host: usize| {
            let has_its_wal = at(host).zip(at(member)).is_some_and(|(theirs, mine)| self.wal.contains(theirs, mine));
            self.hosts[host].pg.server.as_ref().is_some_and(Server::writable) && has_its_wal
        };
        if self.subtransactions.is_none() && !self.hosts[member].pg.is_overflowed
            || !(0..self.hosts.len()).any(is_followed)
        {
            return;
        }
        let is_running = self.subtransactions.is_some_and(|(_, until)| self.now < until);
        let pg = &mut self.hosts[member].pg;
        pg.is_overflowed = is_running;
        if let Some(server) = &mut pg.server {
            server.is_closed &= is_running;
        }
        invariant::closed::check_synchronous(self, member);
    }
}
