//! How much WAL a standby retains that none of its slots does: all that is not known to be archived, and the WAL of the logical
//! slots that it has yet to copy.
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
#[derive(Debug, Clone, Copy)]
pub struct WalRetention {
    /// The backlog that the usual `wal_keep_size` covers with a margin.
    covered: u64,
    archive: ArchiveEnd,
    bytes: Option<u64>,
    last_need: Instant,
}

/// What this agent knows about the end of the archive.
#[derive(Debug, Clone, Copy)]
enum ArchiveEnd {
    /// It has seen no leader's `status`. This is the member's first position.
    Unknown(Option<Lsn>),
    /// The leader archives nothing.
    Irrelevant,
    At(Lsn),
}

impl WalRetention {
    /// For a `wal_keep_size` that is well above `covered` bytes anyway.
    pub fn new(covered: u64) -> Self {
        Self { covered, archive: ArchiveEnd::Unknown(None), bytes: None, last_need: Instant::default() }
    }

    /// Takes note of the leader's `status`, of this member's own position, and of [`super::oldest_uncopied`]. Without ZooKeeper
    /// the archive is taken to stand still, while a primary in failsafe mode keeps writing.
    pub fn observe(&mut self, now: Instant, status: Option<&Status>, own: Option<Lsn>, uncopied: Option<Lsn>) {
        // An ensemble that has lost its data knows less than this agent.
        let status = status.filter(|status| status.optime != Lsn::INVALID);
        self.archive = match (status, self.archive) {
            (Some(status), _) => status.unarchived.map_or(ArchiveEnd::Irrelevant, ArchiveEnd::At),
            (None, ArchiveEnd::Unknown(first)) => ArchiveEnd::Unknown(first.or(own)),
            (None, known) => known,
        };
        let end = own.max(status.map(|status| status.optime)).unwrap_or(Lsn::INVALID);
        let backlog = match self.archive {
            // The previous agent's setting has a margin for a little more WAL, but nothing tells how far back the need goes.
            ArchiveEnd::Unknown(Some(first)) if end.ahead_of(first) >= self.covered / 3 => Some(u64::MAX),
            ArchiveEnd::Unknown(_) => return,
            ArchiveEnd::Irrelevant => None,
            ArchiveEnd::At(start) => Some(end.ahead_of(start)).filter(|backlog| *backlog >= self.covered),
        };
        if let Some(distance) = backlog.max(uncopied.map(|oldest| end.ahead_of(oldest))) {
            let needed = distance.saturating_mul(2).checked_next_power_of_two().unwrap_or(u64::MAX);
            (self.bytes, self.last_need) = (self.bytes.max(Some(needed.max(LEAST))), now);
        } else if self.bytes.is_none() || status.is_some() && now.since(self.last_need) >= LINGER {
            self.bytes = Some(0);
        }
    }

    /// 0 if nothing needs it; `None` while the previous agent's setting has to stay.
    pub fn bytes(self) -> Option<u64> {
        self.bytes
    }

    /// Where the WAL begins that is not known to be archived.
    pub fn unarchived(self) -> Option<Lsn> {
        if let ArchiveEnd::At(start) = self.archive { Some(start) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 1 << 40;

    fn at(megabytes: u64) -> Lsn {
        Lsn(START + (megabytes << 20))
    }

    fn status(unarchived: u64, optime: u64) -> Status {
        Status { optime: at(optime), unarchived: Some(at(unarchived)), ..Status::default() }
    }

    /// The megabytes after each observation, which is a second, a status and the member's own position.
    fn retained<const N: usize>(seen: [(u64, Option<Status>, u64); N]) -> [Option<u64>; N] {
        let mut retention = WalRetention::new(48 << 20);
        seen.map(|(second, status, own)| {
            retention.observe(Instant(second * 1000), status.as_ref(), Some(at(own)), None);
            retention.bytes().map(|bytes| bytes >> 20)
        })
    }

    #[test]
    fn it_stays_ahead_of_the_backlog_and_ends_a_minute_after_it() {
        let seen = [(1, 0, 20), (2, 0, 50), (3, 0, 600), (4, 500, 600), (63, 600, 600), (64, 600, 600)];
        let seen = seen.map(|(second, unarchived, optime)| (second, Some(status(unarchived, optime)), 0));
        assert_eq!(retained(seen), [0, 1024, 2048, 2048, 2048, 0].map(Some));
    }

    #[test]
    fn without_a_status_the_last_known_end_of_the_archive_counts() {
        let empty = Some(Status::default());
        let seen = [(1, Some(status(0, 5)), 5), (2, None, 40), (3, None, 50), (200, None, 600), (400, empty, 600)];
        assert_eq!(retained(seen), [0, 0, 1024, 2048, 2048].map(Some));
    }

    #[test]
    fn a_new_agent_without_a_status_releases_nothing() {
        let all = Some(u64::MAX >> 20);
        let seen =
            [(1, None, 100), (2, Some(Status::default()), 110), (3, None, 116), (70, Some(status(116, 116)), 116)];
        assert_eq!(retained(seen), [None, None, all, Some(0)]);
    }

    #[test]
    fn the_older_of_the_backlog_and_an_uncopied_slot_counts() {
        let (optime, near, far) = (Lsn(8 << 30), Some(Lsn(7 << 30)), Some(Lsn(4 << 30)));
        for (unarchived, uncopied) in [(near, far), (far, near), (None, far)] {
            let mut retention = WalRetention::new(48 << 20);
            retention.observe(Instant(1), Some(&Status { optime, unarchived, ..Status::default() }), None, uncopied);
            assert_eq!(retention.bytes(), Some(8 << 30));
        }
    }
}
