//! How long a request waits for its outcome. A shutdown checkpoint or a recovery takes as long as its amount of data demands.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::api::Api;
use crate::ha_loop::StatusSnapshot;

const INTERVAL: Duration = Duration::from_secs(1);

/// Waits for `outcome`; `None` after `limit`. The time starts over while `progresses` holds, which must be limited elsewhere, as
/// jobs are by their own timeouts.
pub(super) async fn unless_stalled<T>(
    api: &Api,
    limit: Duration,
    progresses: impl Fn(&StatusSnapshot) -> bool,
    outcome: impl Future<Output = T>,
) -> Option<T> {
    let stalled = async {
        let mut since = Instant::now();
        while since.elapsed() < limit {
            sleep(INTERVAL.min(limit)).await;
            if progresses(&api.published.borrow()) {
                since = Instant::now();
            }
        }
    };
    tokio::select! {
        outcome = outcome => Some(outcome),
        () = stalled => None,
    }
}
