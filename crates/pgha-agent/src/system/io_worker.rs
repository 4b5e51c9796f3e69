//! Work of the loop that may wait for a disk: one piece at a time, on a thread that may hang with it.
//!
//! The loop waits for as long as it can afford, and then goes on. The work goes on as well, and nothing else is begun in the
//! lane before it has ended: what was ordered later is done later, and an order that comes late overwrites none that is newer.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinHandle;

/// `K` says which work it is, `T` is what comes of it.
#[derive(Debug)]
pub(crate) struct Lane<K, T> {
    /// Told when work ends that nobody waits for any more.
    wake: Arc<Notify>,
    work: Option<Work<K, T>>,
}

#[derive(Debug)]
struct Work<K, T> {
    key: K,
    /// Nobody waits for it any more.
    late: Arc<AtomicBool>,
    thread: JoinHandle<T>,
}

/// Work that has not ended in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the disk does not respond")]
pub(crate) struct Late;

impl<K: PartialEq, T: Send + 'static> Lane<K, T> {
    pub(crate) fn new(wake: Arc<Notify>) -> Self {
        Self { wake, work: None }
    }

    /// Does the work, and waits for it no longer than `patience`. Where the same has come late meanwhile, that counts. Where
    /// anything has not ended that was begun before, nothing is begun, and nothing waited for: its end is told.
    pub(crate) async fn run(
        &mut self,
        key: K,
        patience: Duration,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Late> {
        let again = match self.work.take_if(|earlier| earlier.key == key || earlier.thread.is_finished()) {
            Some(earlier) if earlier.key == key => Some(earlier),
            _ if self.work.is_some() => return Err(Late),
            _ => None,
        };
        // It was waited for already.
        let patience = if again.is_some() { Duration::ZERO } else { patience };
        let at_work = self.work.insert(again.unwrap_or_else(|| begin(&self.wake, key, work)));
        let waiting = Waiting::for_work(&at_work.late);
        let ended = tokio::time::timeout(patience, &mut at_work.thread).await;
        drop(waiting);
        let Ok(ended) = ended else { return Err(Late) };
        self.work = None;
        // Nothing comes of work that panicked.
        ended.map_err(|_| Late)
    }

    /// Whether something is under way.
    pub(crate) fn is_busy(&self) -> bool {
        self.work.as_ref().is_some_and(|work| !work.thread.is_finished())
    }

    /// Which work came late, or has not come yet.
    pub(crate) fn overdue(&self) -> Option<&K> {
        self.work.as_ref().map(|work| &work.key)
    }

    /// Forgets what came late: its effect may be undone from here on.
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

/// For as long as somebody waits; the waiting may be given up at any time.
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

    const PATIENCE: Duration = Duration::from_millis(30);
    const SOON: Duration = Duration::from_secs(20);

    /// A lane, what was done in it, and the disk under the first piece of work.
    struct Slow {
        lane: Lane<&'static str, usize>,
        wake: Arc<Notify>,
        did: Arc<Mutex<Vec<&'static str>>>,
    }

    impl Slow {
        fn new() -> Self {
            let wake = Arc::new(Notify::new());
            Self { lane: Lane::new(wake.clone()), wake, did: Arc::default() }
        }

        /// Order `key`; its disk answers when told, or at once where there is time for that.
        async fn order(&mut self, key: &'static str, patience: Duration) -> (Sender<()>, Result<usize, Late>) {
            let (disk, answers) = channel();
            let did = self.did.clone();
            if patience == SOON {
                disk.send(()).unwrap();
            }
            let outcome = self.lane.run(key, patience, move || {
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
            while self.lane.is_busy() {
                tokio::task::yield_now().await;
            }
        }
    }

    #[tokio::test]
    async fn the_loop_does_not_wait_longer_than_it_can_afford_and_orders_are_not_reordered() {
        let mut slow = Slow::new();
        let begun = Instant::now();
        let (disk, outcome) = slow.order("a", PATIENCE).await;
        assert!(outcome.is_err() && begun.elapsed() < SOON / 2);
        assert!(slow.lane.is_busy() && slow.lane.overdue() == Some(&"a"));
        let (_, outcome) = slow.order("b", SOON).await;
        assert!(outcome.is_err(), "it was begun beside the other");
        let begun = Instant::now();
        let (_, outcome) = slow.order("a", SOON).await;
        assert!(outcome.is_err() && begun.elapsed() < SOON / 2, "it was waited for once more");
        slow.ends(disk).await;
        let (_, outcome) = slow.order("b", SOON).await;
        assert_eq!((outcome.unwrap(), slow.did.lock().unwrap().as_slice()), (2, &["a", "b"][..]));
        assert_eq!(slow.lane.overdue(), None);
    }

    #[tokio::test]
    async fn a_waiting_that_is_given_up_leaves_the_work_in_its_lane() {
        let mut slow = Slow::new();
        let (disk, answers) = channel();
        let given_up = slow.lane.run("a", SOON, move || answers.recv_timeout(SOON).map_or(0, |()| 7));
        assert!(tokio::time::timeout(PATIENCE, given_up).await.is_err());
        assert!(slow.lane.is_busy());
        slow.ends(disk).await;
        assert_eq!(slow.lane.run("a", SOON, || 0).await.unwrap(), 7);
    }

    /// Otherwise nothing would ever come of orders on a disk that is only slow.
    #[tokio::test]
    async fn what_came_late_counts_when_it_is_asked_for_again() {
        let mut slow = Slow::new();
        let (disk, outcome) = slow.order("a", PATIENCE).await;
        assert!(outcome.is_err());
        slow.ends(disk).await;
        let (_, outcome) = slow.order("a", SOON).await;
        assert_eq!(outcome.unwrap(), 1);
        assert_eq!(slow.did.lock().unwrap().as_slice(), ["a"], "it was done twice");
    }

    #[tokio::test]
    async fn what_is_forgotten_is_done_again() {
        let mut slow = Slow::new();
        let (disk, outcome) = slow.order("a", PATIENCE).await;
        assert!(outcome.is_err());
        slow.lane.forget();
        assert!(slow.lane.is_busy(), "it has not ended");
        slow.ends(disk).await;
        slow.lane.forget();
        let (_, outcome) = slow.order("a", SOON).await;
        assert_eq!(outcome.unwrap(), 2);
    }
}
