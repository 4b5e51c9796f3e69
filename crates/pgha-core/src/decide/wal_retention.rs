//! How much WAL a standby retains that none of its slots does: the primary's archive backlog, and the WAL of the logical slots that
//! it has yet to copy.
//!
//! With `archive_mode = on`, a standby recycles WAL whether or not it is archived (`XLogArchiveCheckDone`), and so does a former
//! primary. After a promotion, the archive gets only what the new primary still has. A copy of a slot needs a stop, whose restartpoint
//! would recycle the WAL of a lagging consumer each time.

use crate::types::lsn::Lsn;
use crate::types::time::{Instant, Millis};
use crate::wire::Status;

/// Covers the WAL that is written until the standby sees a larger backlog, and that between a slot's `restart_lsn` and its position.
const LEAST: u64 = 1 << 30;

/// A new primary needs time to publish the backlog that it has inherited, and a stopping standby does not show its slots.
const LINGER: Millis = Millis::from_secs(60);

/// The `wal_keep_size` that a standby needs. It only doubles while the need lasts, because each change is a reload.
#[derive(Debug, Clone, Copy, Default)]
pub struct WalRetention {
    bytes: u64,
    last_need: Instant,
}

impl WalRetention {
    /// Takes note of the leader's `status`, and of [`super::oldest_uncopied`].
    pub fn observe(&mut self, now: Instant, status: &Status, uncopied: Option<Lsn>) {
        if let Some(oldest) = status.unarchived.into_iter().chain(uncopied).min() {
            let needed = status.optime.ahead_of(oldest).saturating_mul(2).checked_next_power_of_two();
            *self = Self { bytes: needed.unwrap_or(u64::MAX).max(LEAST).max(self.bytes), last_need: now };
        } else if now.since(self.last_need) >= LINGER {
            self.bytes = 0;
        }
    }

    /// 0 if nothing needs it.
    pub fn bytes(self) -> u64 {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_stays_ahead_of_the_backlog_and_ends_a_minute_after_it() {
        let mut retention = WalRetention::default();
        let seen = [(1, None), (2, Some(40)), (3, Some(600)), (4, Some(100)), (63, None), (64, None)];
        let megabytes = seen.map(|(second, backlog): (u64, Option<u64>)| {
            let optime = Lsn(1 << 40);
            let unarchived = backlog.map(|megabytes| Lsn(optime.0 - (megabytes << 20)));
            retention.observe(Instant(second * 1000), &Status { optime, unarchived, ..Status::default() }, None);
            retention.bytes() >> 20
        });
        assert_eq!(megabytes, [0, 1024, 2048, 2048, 2048, 0]);
    }

    #[test]
    fn the_older_of_the_backlog_and_an_uncopied_slot_counts() {
        let (optime, near, far) = (Lsn(8 << 30), Some(Lsn(7 << 30)), Some(Lsn(4 << 30)));
        for (unarchived, uncopied) in [(near, far), (far, near), (None, far)] {
            let mut retention = WalRetention::default();
            retention.observe(Instant(1), &Status { optime, unarchived, ..Status::default() }, uncopied);
            assert_eq!(retention.bytes(), 8 << 30);
        }
    }
}
