//! Timeouts that count from the last progress. Recovery and checkpoints take as long as their amount of data demands.

use std::time::{Duration, Instant};

use pgha_core::decide::job_timeout::StallTimer;
use pgha_host::activity::Activity;
use pgha_host::postmaster::Postmaster;

/// Between two samples. The first one is taken after this, too, so a quick operation pays nothing.
const INTERVAL: Duration = Duration::from_secs(1);

/// Detects that the startup process and the checkpointer of a server have stopped doing I/O.
#[derive(Debug)]
pub(super) struct Progress {
    activity: Activity,
    started: Instant,
    sampled: Instant,
    timer: StallTimer,
}

impl Progress {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        Self { activity: Activity::default(), started: now, sampled: now, timer: StallTimer::default() }
    }

    /// The time since the last progress. May be called at any rate.
    pub(super) fn idle(&mut self, postmaster: Option<Postmaster>) -> Duration {
        let is_due = self.sampled.elapsed() >= INTERVAL;
        if is_due {
            self.sampled = Instant::now();
        }
        let has_advanced =
            is_due && postmaster.is_some_and(|it| self.activity.has_advanced(it.recovery_and_checkpointer()));
        self.record(has_advanced)
    }

    fn record(&mut self, has_advanced: bool) -> Duration {
        self.timer.sample(self.started.elapsed(), has_advanced)
    }
}

/// Runs `work`; `None` if the server has made no progress for `limit`. `advances` is called at each sample with the time since
/// the last progress, and may report progress of another kind.
pub(super) async fn unless_stalled<T>(
    postmaster: Option<Postmaster>,
    limit: Duration,
    mut advances: impl FnMut(Duration) -> bool,
    work: impl Future<Output = T>,
) -> Option<T> {
    let stalled = async {
        let mut progress = Progress::new();
        loop {
            tokio::time::sleep(INTERVAL).await;
            let idle = progress.idle(postmaster);
            if advances(idle) {
                progress.record(true);
            } else if idle >= limit {
                return;
            }
        }
    };
    tokio::select! {
        biased;
        done = work => Some(done),
        () = stalled => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_an_operation_without_progress_times_out() {
        let run = |advances: bool| unless_stalled(None, INTERVAL, move |_| advances, tokio::time::sleep(3 * INTERVAL));
        assert_eq!(tokio::join!(run(true), run(false)), (Some(()), None));
    }
}
