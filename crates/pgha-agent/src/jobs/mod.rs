//! Slow actions: each on a thread of its own, given up by the loop at any time, and part of the next observation.
//!
//! The loop does not wait for a job that it gives up: its thread may wait for a disk. Two things keep such a job from doing
//! harm later. What may wait for a disk is a [`step`], behind which a job that was given up ends. And an order that can bring
//! up a Postgres, or make one writable, needs the job's [`Permit`], which is revoked in the moment in which the job is given up.

mod bootstrap;
mod clone;
mod consumers;
mod copy_slots;
mod error;
mod permit;
mod progress;
mod promote;
mod rewind;
mod roles;
mod run;
mod source;
mod start;
mod stop;

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) use bootstrap::bootstrap;
pub(crate) use clone::copy;
pub(crate) use copy_slots::copy_slots;
pub(crate) use error::JobError;
pub(crate) use permit::Permit;
use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::observation::{EndedJob, JobKind, Outcome, RunningJob};
use pgha_core::types::time::Instant;
use pgha_host::clock;
pub(crate) use promote::{Promotion, note as note_promotion, promote};
pub(crate) use rewind::rewind;
pub(crate) use roles::prepare;
pub(crate) use start::{Mode, start};
pub(crate) use stop::{LastWal, Stop, stop};
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;

use crate::postgres::datadir::external;

/// Does what may wait for a disk. A job that was given up meanwhile ends here, before it begins anything else.
pub(crate) async fn step<T>(work: impl FnOnce() -> T) -> T {
    let done = work();
    // The job's future is not polled again when it was given up.
    tokio::task::yield_now().await;
    done
}

/// Ends a job that would find out halfway that the agent cannot write to one of these directories.
async fn check_open(directories: impl IntoIterator<Item = PathBuf>) -> Result<(), JobError> {
    match step(|| external::closed(directories).next()).await {
        Some(closed) => Err(JobError::environment(format!("{closed}: {}", closed.advice()))),
        None => Ok(()),
    }
}

/// A slow action under way.
#[derive(Debug)]
pub(crate) struct Job {
    kind: JobKind,
    since: Instant,
    writes: bool,
    permit: Permit,
    /// `None` when it is given up.
    wanted: Option<oneshot::Sender<Infallible>>,
    done: Arc<AtomicBool>,
    thread: JoinHandle<Result<(), JobError>>,
}

/// Tells of the end, whichever it is.
struct End {
    done: Arc<AtomicBool>,
    finished: Arc<Notify>,
}

impl Drop for End {
    fn drop(&mut self) {
        // In this order: who is woken finds it done.
        self.done.store(true, Ordering::Release);
        self.finished.notify_one();
    }
}

impl Job {
    /// Begins; `finished` is notified at the end. `writes`: it ends with a Postgres that accepts writes.
    ///
    /// It may copy files, wait for disks, and take its time: the loop does not share a thread with it.
    pub(crate) fn begin<W>(kind: JobKind, writes: bool, finished: &Arc<Notify>, work: impl FnOnce(Permit) -> W) -> Self
    where
        W: Future<Output = Result<(), JobError>> + Send + 'static,
    {
        let done = Arc::new(AtomicBool::new(false));
        let end = End { done: done.clone(), finished: finished.clone() };
        let (wanted, unwanted) = oneshot::channel();
        let permit = Permit::default();
        let work = work(permit.clone());
        let thread = tokio::task::spawn_blocking(move || {
            let _end = end;
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.map_err(JobError::failed("starting a job"))?;
            let outcome = runtime.block_on(async {
                tokio::select! {
                    biased;
                    _ = unwanted => Err(JobError::given_up()),
                    outcome = work => outcome,
                }
            });
            // A name that is being resolved does not hold the end up.
            runtime.shutdown_background();
            outcome
        });
        Self { kind, since: clock::now(), writes, permit, wanted: Some(wanted), done, thread }
    }

    /// For an observation.
    pub(crate) fn view(&self) -> RunningJob {
        RunningJob {
            kind: self.kind,
            since: self.since,
            writes: self.writes && !self.permit.is_revoked(),
            abandoned: self.wanted.is_none(),
        }
    }

    /// Gives it up, and does not wait for its end. Its child processes end with it.
    pub(crate) fn give_up(&mut self) {
        self.permit.revoke();
        self.wanted = None;
    }

    /// Whether there is an outcome to collect.
    pub(crate) fn is_finished(&self) -> bool {
        self.done.load(Ordering::Acquire)
    }

    /// The outcome.
    pub(crate) async fn outcome(self) -> EndedJob {
        let outcome = match self.thread.await {
            Ok(Ok(())) => Outcome::Done,
            Ok(Err(JobError(failure))) => Outcome::Failed(failure),
            Err(error) => Outcome::Failed(Failure::new(Class::Other, error.to_string())),
        };
        let millis = clock::now().since(self.since).0;
        match &outcome {
            Outcome::Done => tracing::info!(job = %self.kind, millis, "job done"),
            Outcome::Failed(Failure { class, why }) => {
                tracing::error!(job = %self.kind, millis, ?class, %why, "job failed");
            }
        }
        EndedJob { kind: self.kind, outcome }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use super::*;

    /// A job that waits for a disk, which the test is; what it does then is written down.
    struct Stuck {
        job: Job,
        disk: std::sync::mpsc::Sender<()>,
        did: Arc<Mutex<Vec<&'static str>>>,
    }

    async fn stuck(acts_before: bool) -> Stuck {
        let (disk, answers) = channel();
        let (waits, waiting) = oneshot::channel();
        let did = Arc::new(Mutex::new(Vec::new()));
        let noted = did.clone();
        let job = Job::begin(JobKind::Start, true, &Arc::default(), |permit| async move {
            if acts_before {
                permit.act()?;
            }
            step(move || {
                let _ = waits.send(());
                let _ = answers.recv();
            })
            .await;
            noted.lock().unwrap().push("the next step");
            permit.act()?;
            noted.lock().unwrap().push("the order");
            Ok(())
        });
        waiting.await.unwrap();
        Stuck { job, disk, did }
    }

    #[tokio::test]
    async fn a_job_that_waits_for_a_disk_is_given_up_at_once_and_begins_nothing_later() {
        let Stuck { mut job, disk, did } = stuck(false).await;
        assert!(job.view().writes && !job.view().abandoned);
        job.give_up();
        assert!(job.view().is_spent() && !job.is_finished());
        disk.send(()).unwrap();
        assert!(matches!(job.outcome().await.outcome, Outcome::Failed(_)));
        assert_eq!(did.lock().unwrap().as_slice(), [""; 0]);
    }

    #[tokio::test]
    async fn what_a_job_has_ordered_before_it_was_given_up_may_still_come() {
        let Stuck { mut job, disk, .. } = stuck(true).await;
        job.give_up();
        let view = job.view();
        assert!(view.abandoned && view.writes && !view.is_spent());
        disk.send(()).unwrap();
        job.outcome().await;
    }

    #[tokio::test]
    async fn a_job_that_is_wanted_goes_on_behind_a_slow_disk() {
        let Stuck { job, disk, did } = stuck(false).await;
        disk.send(()).unwrap();
        assert_eq!(tokio::time::timeout(Duration::from_secs(20), job.outcome()).await.unwrap().outcome, Outcome::Done);
        assert_eq!(did.lock().unwrap().as_slice(), ["the next step", "the order"]);
    }
}
