//! What the prewarming thread shares with the HA loop and the REST API. Neither of them waits for its disk reads.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::timeout;

use super::hot_blocks::Lister;

/// A request to hurry is answered within this time. It is in effect for twice as long, so the caller must repeat it.
const POLL: Duration = Duration::from_secs(1);

/// This member's part in prewarming.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Duty {
    #[default]
    Idle,
    /// It reads the hot blocks of the primary whose agent has this address.
    Standby(String),
    /// It lists its hot blocks. After a promotion it also reads its predecessor's, at full speed.
    Primary,
}

/// The result of one pass over the hot blocks.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Warmth {
    pub(crate) hot_bytes: u64,
    /// Those that were in the page cache already.
    pub(crate) cached_bytes: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Prewarm {
    pub(crate) duty: watch::Sender<Duty>,
    pub(crate) lister: Arc<Lister>,
    pub(crate) warmth: watch::Sender<Warmth>,
    /// Until when a switchover waits for the current pass.
    awaited: watch::Sender<Option<Instant>>,
}

impl Prewarm {
    /// Has the current or a new pass run at full speed, and returns whether it has ended.
    pub(crate) async fn hurry(&self) -> bool {
        self.awaited.send_replace(Some(Instant::now() + 2 * POLL));
        let mut awaited = self.awaited.subscribe();
        timeout(POLL, awaited.wait_for(Option::is_none)).await.is_ok()
    }

    pub(crate) fn end_pass(&self, warmth: Warmth) {
        self.warmth.send_replace(warmth);
        self.awaited.send_replace(None);
    }

    pub(super) fn is_hurried(&self) -> bool {
        *self.duty.borrow() == Duty::Primary || self.awaited.borrow().is_some_and(|until| Instant::now() < until)
    }

    /// A pause within a pass, which a hurry skips. The pass can be canceled here.
    pub(super) async fn pause(&self, duration: Duration) {
        if self.is_hurried() {
            tokio::task::yield_now().await;
        } else {
            self.sleep(duration).await;
        }
    }

    /// Ends early if a switchover waits.
    pub(crate) async fn sleep(&self, duration: Duration) {
        let mut awaited = self.awaited.subscribe();
        let _ = timeout(duration, awaited.wait_for(|until| until.is_some_and(|until| Instant::now() < until))).await;
    }
}
