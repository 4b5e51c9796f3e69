//! Simulates the replay of a delayed standby, and its operator.

use pgha_core::diagnostics::reason::Reason;
use pgha_core::observation::Request;
use pgha_core::types::lsn::TimelineHistory;

use super::state::World;
use crate::model::delay::is_beyond;
use crate::model::wal::Position;

impl World {
    pub(crate) fn is_delayed(&self, host: usize) -> bool {
        self.scenario.delay.is_some_and(|delay| delay.member == host)
    }

    /// If `host` is the delayed standby, it takes the WAL up to `at` for later, and the caller must not replay it.
    pub(crate) fn defers(&mut self, host: usize, at: Position) -> bool {
        let Some(delay) = self.scenario.delay.filter(|delay| delay.member == host) else { return false };
        let is_new = self.delayed.backlog.back().is_none_or(|(_, last)| *last != at && self.wal.contains(at, *last));
        if is_new && !is_beyond(&self.delayed.forks, &self.wal, at) {
            self.delayed.backlog.push_back((self.now + delay.length, at));
        }
        true
    }

    /// PostgreSQL looks for more WAL only at the end of what it has.
    pub(crate) fn has_backlog(&self, host: usize) -> bool {
        self.is_delayed(host) && !self.delayed.backlog.is_empty()
    }

    /// Replays what is due. Now and then an operator reinitializes a standby that asks for it: at once when the faults
    /// are over, because the time for healing is limited.
    pub(super) fn replay_due(&mut self, host: usize) {
        if !self.is_delayed(host) {
            return;
        }
        let (now, at) = (self.now, &mut self.hosts[host]);
        let Some(data) = &mut at.pg.data else { return };
        // What does not continue its data is from before a clone.
        self.delayed.backlog.retain(|(_, next)| self.wal.contains(*next, data.at));
        while let Some((_, next)) =
            self.delayed.backlog.front().copied().filter(|(due, _)| *due <= now && at.replay_paused_until <= now)
        {
            self.delayed.backlog.pop_front();
            data.at = next;
            data.catch_up(&self.wal);
        }
        let turn = at.agent.as_deref().and_then(|agent| agent.member.turn());
        let is_kept = turn.is_some_and(|turn| matches!(turn.reason, Reason::DelayedStandbyKept { .. }));
        if is_kept && (self.rng.u8(..32) == 0 || self.faults_over) {
            self.delayed.may_be_replaced = true;
            self.request(host, Request::Reinitialize);
        }
    }

    /// A delayed standby that `rejoins` replays nothing beyond the fork points, neither from its disk nor from the archive.
    pub(super) fn discard_backlog(&mut self, host: usize, rejoins: bool) {
        if self.is_delayed(host) {
            let forks =
                if rejoins { self.zk.committed.cluster.history.switches.clone() } else { TimelineHistory::default() };
            self.delayed.backlog.retain(|(_, at)| !is_beyond(&forks, &self.wal, *at));
            self.delayed.forks = forks;
        }
    }
}
