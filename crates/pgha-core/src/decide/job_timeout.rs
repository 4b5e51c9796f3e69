//! Timeouts of background jobs, which count from the last progress: replay takes as long as the amount of WAL demands.

use std::time::Duration;

/// A promotion fails if it makes no progress for this long. Safety depends on the lease, not on this.
pub const PROMOTION_TIMEOUT: Duration = Duration::from_secs(60);

/// Measures the time without progress. All times count from the start of the operation.
#[derive(Debug, Clone, Copy, Default)]
pub struct StallTimer {
    last_progress: Duration,
}

impl StallTimer {
    /// Records a sample, and returns the time since the last progress.
    pub fn sample(&mut self, elapsed: Duration, has_advanced: bool) -> Duration {
        if has_advanced {
            self.last_progress = elapsed;
        }
        elapsed.saturating_sub(self.last_progress)
    }
}
