//! A value that all open pages share. Reading it never waits, and only reading it starts a refresh.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::Instant;

/// How long a cached value lasts.
#[derive(Debug, Clone, Copy)]
pub(super) struct Lifetime {
    /// The shortest time between the starts of two refreshes.
    pub(super) refresh: Duration,
    /// An older value is not returned: it was fetched for a page that has been closed since.
    pub(super) expiry: Duration,
}

pub(super) struct Cache<T> {
    lifetime: Lifetime,
    value: Arc<Mutex<Option<Fetched<T>>>>,
    /// The last refresh, and when it started.
    refresh: Option<(JoinHandle<()>, Instant)>,
}

type Fetched<T> = (Arc<T>, Instant);

impl<T: Send + Sync + 'static> Cache<T> {
    pub(super) fn new(lifetime: Lifetime) -> Self {
        Self { lifetime, value: Arc::default(), refresh: None }
    }

    /// Returns the cached value. Runs `fetch` in the background if a refresh is due and none is running.
    pub(super) fn get<F>(&mut self, fetch: impl FnOnce() -> F) -> Option<Arc<T>>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let Lifetime { refresh, expiry } = self.lifetime;
        if self.refresh.as_ref().is_none_or(|(task, started)| task.is_finished() && started.elapsed() >= refresh) {
            let (fetching, value) = (fetch(), self.value.clone());
            let task = tokio::spawn(async move {
                let fetched = Arc::new(fetching.await);
                *lock(&value) = Some((fetched, Instant::now()));
            });
            self.refresh = Some((task, Instant::now()));
        }
        lock(&self.value).as_ref().filter(|(_, at)| at.elapsed() < expiry).map(|(value, _)| value.clone())
    }
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::{pending, ready};

    use tokio::task::yield_now;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    /// Reads the cache 100 times. Returns the number of fetches and the last value.
    async fn read_often<F>(lifetime: Lifetime, fetch: fn() -> F) -> (u32, Option<u8>)
    where
        F: Future<Output = u8> + Send + 'static,
    {
        let (mut cache, fetches, mut value) = (Cache::new(lifetime), Cell::new(0), None);
        for _ in 0..100 {
            value = cache.get(|| {
                fetches.set(fetches.get() + 1);
                fetch()
            });
            yield_now().await;
        }
        (fetches.get(), value.map(|value| *value))
    }

    #[tokio::test]
    async fn many_readers_share_one_fetch() {
        assert_eq!(read_often(Lifetime { refresh: HOUR, expiry: HOUR }, || ready(7)).await, (1, Some(7)));
    }

    #[tokio::test]
    async fn a_fetch_that_hangs_blocks_no_reader_and_is_not_started_again() {
        assert_eq!(read_often(Lifetime { refresh: Duration::ZERO, expiry: HOUR }, pending).await, (1, None));
    }

    #[tokio::test]
    async fn a_value_is_refreshed_when_due_and_not_returned_when_expired() {
        let (fetches, value) =
            read_often(Lifetime { refresh: Duration::ZERO, expiry: Duration::ZERO }, || ready(7)).await;
        assert!(fetches > 1 && value.is_none(), "{fetches} {value:?}");
    }
}
