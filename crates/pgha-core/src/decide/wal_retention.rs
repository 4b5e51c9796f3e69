//! How much WAL a standby retains while the primary has an archive backlog.
//!
//! With `archive_mode = on`, a standby recycles WAL whether or not it is archived (`XLogArchiveCheckDone`), and so does a former
//! primary. After a promotion, the archive gets only what the new primary still has.

use crate::types::time::{Instant, Millis};
use crate::wire::Status;

/// Covers the WAL that is written until the standby sees a larger backlog.
const LEAST: u64 = 1 << 30;

/// A new primary needs time to publish the backlog that it has inherited.
const LINGER: Millis = Millis::from_secs(60);

/// The `wal_keep_size` that a standby needs. It only doubles while the backlog lasts, because each change is a reload.
#[derive(Debug, Clone, Copy, Default)]
pub struct WalRetention {
    bytes: u64,
    last_backlog: Instant,
}

impl WalRetention {
    /// Takes note of the leader's `status`.
    pub fn observe(&mut self, now: Instant, status: &Status) {
        if let Some(unarchived) = status.unarchived {
            let needed = status.optime.ahead_of(unarchived).saturating_mul(2).checked_next_power_of_two();
            *self = Self { bytes: needed.unwrap_or(u64::MAX).max(LEAST).max(self.bytes), last_backlog: now };
        } else if now.since(self.last_backlog) >= LINGER {
            self.bytes = 0;
        }
    }

    /// 0 without a backlog.
    pub fn bytes(self) -> u64 {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::lsn::Lsn;

    #[test]
    fn it_stays_ahead_of_the_backlog_and_ends_a_minute_after_it() {
        let mut retention = WalRetention::default();
        let seen = [(1, None), (2, Some(40)), (3, Some(600)), (4, Some(100)), (63, None), (64, None)];
        let megabytes = seen.map(|(second, backlog): (u64, Option<u64>)| {
            let optime = Lsn(1 << 40);
            let unarchived = backlog.map(|megabytes| Lsn(optime.0 - (megabytes << 20)));
            retention.observe(Instant(second * 1000), &Status { optime, unarchived, ..Status::default() });
            retention.bytes() >> 20
        });
        assert_eq!(megabytes, [0, 1024, 2048, 2048, 2048, 0]);
    }
}
