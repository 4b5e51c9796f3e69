//! Finds where a primary's archive backlog begins, so that its standbys retain that WAL ([`pgha_core::decide::wal_retention`]).

use futures_util::FutureExt;
use pgha_core::types::lsn::{Lsn, Segment};
use pgha_core::types::time::{Instant, Millis};
use tokio::task::JoinHandle;

use crate::context::Context;
use crate::postgres::datadir::archive_status;

/// Half of the default `wal_keep_size`.
const LEAST: u64 = 32 << 20;

/// A healthy archive catches up with a burst, or with the WAL that a promotion has requeued, within this time.
const BURST: Millis = Millis::from_secs(5);

/// Between two listings of `archive_status`.
const INTERVAL: Millis = Millis::from_secs(1);

/// The same while no segment waits or is completed. The agent itself may requeue some.
const IDLE_INTERVAL: Millis = Millis::from_secs(15);

/// The state of one term as the primary.
#[derive(Debug, Default)]
pub(crate) struct ArchiveBacklog {
    listing: Option<JoinHandle<Option<Lsn>>>,
    /// When the last listing began, and the end of the segment that was being written.
    listed: Option<(Instant, Lsn)>,
    /// The start of the oldest segment that waits.
    oldest: Option<Lsn>,
    behind_since: Option<Instant>,
}

impl ArchiveBacklog {
    /// `current` is the segment that the primary writes.
    pub(crate) fn poll(&mut self, context: &Context, current: Segment, now: Instant) -> Option<Lsn> {
        let size = context.segment_size().filter(|_| context.conf.archive().is_some())?;
        // A panic has been logged.
        if let Some(Ok(oldest)) = self.listing.take_if(|it| it.is_finished()).and_then(FutureExt::now_or_never) {
            self.oldest = oldest;
        }
        let end = current.end(size);
        let backlog = self.oldest.filter(|oldest| current.start(size).ahead_of(*oldest) >= LEAST);
        self.behind_since = backlog.and(self.behind_since.or(Some(now)));
        let is_due = |(at, written): (Instant, Lsn)| {
            now.since(at) >= if written != end || self.oldest.is_some() { INTERVAL } else { IDLE_INTERVAL }
        };
        if self.listing.is_none() && self.listed.is_none_or(is_due) {
            self.listed = Some((now, end));
            let data_dir = context.config.postgres.data_dir.clone();
            self.listing = Some(tokio::task::spawn_blocking(move || {
                let waiting = archive_status::waiting(&data_dir).ok()?;
                waiting.iter().filter_map(|name| Segment::parse(name)).map(|it| it.start(size)).min()
            }));
        }
        backlog.filter(|_| self.behind_since.is_some_and(|since| now.since(since) >= BURST))
    }
}
