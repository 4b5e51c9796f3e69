//! Runs the HA loop's disk I/O on another thread, one task at a time, so that a hung disk cannot block the loop.
//!
//! The loop waits as long as it can afford and then continues. The task continues too, and no other starts before it
//! has finished. So tasks complete in order, and a late write never overwrites a newer one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinHandle;

/// `K` identifies a task, and `T` is its result.
#[derive(Debug)]
pub(crate) struct IoWorker<K, T> {
    /// Notified when a task finishes after its timeout.
    wake: Arc<Notify>,
    work: Option<Work<K, T>>,
}

#[derive(Debug)]
struct Work<K, T> {
    key: K,
    /// The caller has stopped waiting.
    late: Arc<AtomicBool>,
    thread: JoinHandle<T>,
}

/// A task has not finished in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the disk does not respond")]
pub(crate) struct IoTimeout;

impl<K: PartialEq, T: Send + 'static> IoWorker<K, T> {
    pub(crate) fn new(wake: Arc<Notify>) -> Self {
        Self { wake, work: None }
    }

    /// Runs a task and waits at most `timeout`. If the same task has timed out before, its late result is used. If
    /// another task is still running, this fails at once, and `wake` is notified when that one finishes.
    pub(crate) async fn run(
        &mut self,
        key: K,
        timeout: Duration,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, IoTimeout> {
        let again = match self.work.take_if(|earlier| earlier.key == key || earlier.thread.is_finished()) {
            Some(earlier) if earlier.key == key => Some(earlier),
            _ if self.work.is_some() => return Err(IoTimeout),
            _ => None,
        };
        // The caller has already waited for it once.
        let timeout = if again.is_some() { Duration::ZERO } else { timeout };
        let at_work = self.work.insert(again.unwrap_or_else(|| begin(&self.wake, key, work)));
        let waiting = Waiting::for_work(&at_work.late);
        let ended = tokio::time::timeout(timeout, &mut at_work.thread).await;
        drop(waiting);
        let Ok(ended) = ended else { return Err(IoTimeout) };
        self.work = None;
        // A task that panicked has no result.
        ended.map_err(|_| IoTimeout)
    }

    /// Whether a task is running.
    pub(crate) fn is_busy(&self) -> bool {
        self.work.as_ref().is_some_and(|work| !work.thread.is_finished())
    }

    /// The task that timed out, whether or not it has finished since.
    pub(crate) fn overdue(&self) -> Option<&K> {
        self.work.as_ref().map(|work| &work.key)
    }

    /// Discards a late result, because its effect may be undone from now on.
    pub(crate) fn forget(&mut self) {
        self.work.take_if(|work| work.thread.is_finished());
    }
}

fn begin<K, T: Send + 'static>(wake: &Arc<Notify>, key: K, work: impl FnOnce() -> T + Send + 'static) -> Work<K, T> {
    let late = Arc::new(AtomicBool::new(false));
    let (told, wake) = (late.clone(), wake.clone());
    let thread = tokio::task::spawn_blocking(move || {
        let done = work();
        if told.load(Ordering::Acquire) {
            wake.notify_one();
        }
        done
    });
    Work { key, late, thread }
}

/// Marks a task as late when it is dropped, which includes the cancellation of the waiting future.
struct Waiting(Arc<AtomicBool>);

impl Waiting {
    fn for_work(late: &Arc<AtomicBool>) -> Self {
        late.store(false, Ordering::Release);
        Self(late.clone())
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::sync::mpsc::{Sender, channel};
    use std::time::Instant;

    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(30);
    const SOON: Duration = Duration::from_secs(20);

    /// A lane, what was done in it, and the disk under the first piece of work.
    struct Slow {
        worker: IoWorker<&'static str, usize>,
        wake: Arc<Notify>,
        did: Arc<Mutex<Vec<&'static str>>>,
    }

    impl Slow {
        fn new() -> Self {
            let wake = Arc::new(Notify::new());
            Self { worker: IoWorker::new(wake.clone()), wake, did: Arc::default() }
        }

        /// Order `key`; its disk answers when told, or at once where there is time for that.
        async fn order(&mut self, key: &'static str, timeout: Duration) -> (Sender<()>, Result<usize, IoTimeout>) {
            let (disk, answers) = channel();
            let did = self.did.clone();
            if timeout == SOON {
                disk.send(()).unwrap();
            }
            let outcome = self.worker.run(key, timeout, move || {
                let _ = answers.recv_timeout(SOON);
                did.lock().unwrap().push(key);
                did.lock().unwrap().len()
            });
            (disk, outcome.await)
        }

        /// The disk answers at last.
        async fn ends(&self, disk: Sender<()>) {
            disk.send(()).unwrap();
            self.wake.notified().await;
            // The thread tells of it just before its end.
            while self.worker.is_busy() {
                tokio::task::yield_now().await;
            }
        }
    }

    #[tokio::test]
    async fn the_loop_does_not_wait_longer_than_it_can_afford_and_orders_are_not_reordered() {
        let mut slow = Slow::new();
        let begun = Instant::now();
        let (disk, outcome) = slow.order("a", TIMEOUT).await;
        assert!(outcome.is_err() && begun.elapsed() < SOON / 2);
        assert!(slow.worker.is_busy() && slow.worker.overdue() == Some(&"a"));
        let (_, outcome) = slow.order("b", SOON).await;
        assert!(outcome.is_err(), "it was begun beside the other");
        let begun = Instant::now();
        let (_, outcome) = slow.order("a", SOON).await;
        assert!(outcome.is_err() && begun.elapsed() < SOON / 2, "it was waited for once more");
        slow.ends(disk).await;
        let (_, outcome) = slow.order("b", SOON).await;
        assert_eq!((outcome.unwrap(), slow.did.lock().unwrap().as_slice()), (2, &["a", "b"][..]));
        assert_eq!(slow.worker.overdue(), None);
    }

    #[tokio::test]
    async fn a_waiting_that_is_given_up_leaves_the_work_in_its_lane() {
        let mut slow = Slow::new();
        let (disk, answers) = channel();
        let canceled = slow.worker.run("a", SOON, move || answers.recv_timeout(SOON).map_or(0, |()| 7));
        assert!(tokio::time::timeout(TIMEOUT, canceled).await.is_err());
        assert!(slow.worker.is_busy());
        slow.ends(disk).await;
        assert_eq!(slow.worker.run("a", SOON, || 0).await.unwrap(), 7);
    }

    /// Otherwise nothing would ever come of orders on a disk that is only slow.
    #[tokio::test]
    async fn what_came_late_counts_when_it_is_asked_for_again() {
        let mut slow = Slow::new();
        let (disk, outcome) = slow.order("a", TIMEOUT).await;
        assert!(outcome.is_err());
        slow.ends(disk).await;
        let (_, outcome) = slow.order("a", SOON).await;
        assert_eq!(outcome.unwrap(), 1);
        assert_eq!(slow.did.lock().unwrap().as_slice(), ["a"], "it was done twice");
    }

    #[tokio::test]
    async fn what_is_forgotten_is_done_again() {
        let mut slow = Slow::new();
        let (disk, outcome) = slow.order("a", TIMEOUT).await;
        assert!(outcome.is_err());
        slow.worker.forget();
        assert!(slow.worker.is_busy(), "it has not ended");
        slow.ends(disk).await;
        slow.worker.forget();
        let (_, outcome) = slow.order("a", SOON).await;
        assert_eq!(outcome.unwrap(), 2);
    }
}
