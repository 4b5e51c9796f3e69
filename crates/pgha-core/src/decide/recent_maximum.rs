//! The longest that something has lasted lately: a measure for how long the next time may last.

use serde::{Deserialize, Serialize};

use crate::types::time::{Instant, Millis};

/// What has happened for so long, and up to twice as long, is looked at.
const WINDOW: Millis = Millis::from_secs(60);

/// Lengths are taken up to the next multiple of this: a journal has a line for each change.
const GRID: u64 = 50;

/// See the module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RecentMaximum {
    /// Since when it is measured anew.
    since: Instant,
    /// The longest since then, and the longest of the time before.
    newer: Millis,
    older: Millis,
}

impl RecentMaximum {
    /// It has lasted so long, and is over.
    pub(super) fn lasted(&mut self, now: Instant, length: Millis) {
        self.pass(now);
        self.newer = self.newer.max(Millis((length.0 / GRID + 1) * GRID));
    }

    /// Time passes.
    pub(super) fn pass(&mut self, now: Instant) {
        if now.since(self.since) >= WINDOW {
            *self = Self { since: now, newer: Millis(0), older: self.newer };
        }
    }

    /// How long at the most.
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
}
