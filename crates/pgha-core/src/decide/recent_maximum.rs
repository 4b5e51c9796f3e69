//! The longest recent duration of something, as an estimate for adaptive timeouts.

use serde::{Deserialize, Serialize};

use crate::types::time::{Instant, Millis};

/// A sample counts for at least this long, and at most twice as long.
const WINDOW: Millis = Millis::from_secs(60);

/// Durations are rounded up to a multiple of this, because each change adds a line to the journal.
const GRID: u64 = 50;

/// The maximum over two consecutive windows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RecentMaximum {
    /// The start of the current window.
    since: Instant,
    /// The maxima of the current and the previous window.
    newer: Millis,
    older: Millis,
}

impl RecentMaximum {
    /// Adds a sample.
    pub(super) fn lasted(&mut self, now: Instant, length: Millis) {
        self.pass(now);
        self.newer = self.newer.max(Millis((length.0 / GRID + 1) * GRID));
    }

    /// Starts a new window if the current one is over.
    pub(super) fn pass(&mut self, now: Instant) {
        let age = now.since(self.since);
        if age >= WINDOW + WINDOW {
            *self = Self { since: now, ..Self::default() };
        } else if age >= WINDOW {
            *self = Self { since: self.since + WINDOW, newer: Millis(0), older: self.newer };
        }
    }

    /// The maximum.
    pub fn length(self) -> Millis {
        self.newer.max(self.older)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_long_ago_is_forgotten() {
        let at = |seconds: u64| Instant(1_000_000 + seconds * 1000);
        let mut longest = RecentMaximum::default();
        assert_eq!(longest.length(), Millis(0));
        longest.lasted(at(0), Millis(1004));
        longest.lasted(at(1), Millis(3000));
        assert_eq!(longest.length(), Millis(3050));
        longest.lasted(at(60), Millis(1004));
        assert_eq!(longest.length(), Millis(3050));
        longest.lasted(at(119), Millis(1009));
        longest.lasted(at(120), Millis(1009));
        assert_eq!(longest.length(), Millis(1050));
        longest.pass(at(180));
        longest.pass(at(240));
        assert_eq!(longest.length(), Millis(0));
    }

    #[test]
    fn a_time_without_samples_does_not_prolong_an_old_one() {
        for later in [&[500][..], &[110, 120]] {
            let mut longest = RecentMaximum::default();
            longest.lasted(Instant(1_000_000), Millis(3000));
            for seconds in later {
                longest.lasted(Instant(1_000_000 + seconds * 1000), Millis(1004));
            }
            assert_eq!(longest.length(), Millis(1050), "{later:?}");
        }
    }
}
