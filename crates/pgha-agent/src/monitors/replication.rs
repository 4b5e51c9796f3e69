//! What a Postgres that runs does not get done: a standby its streaming, a primary the archiving of its WAL.
//!
//! Only its log has the cause. That is read in the background, now and then, and only for as long as something fails.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use jiff::Timestamp;
use pgha_core::diagnostics::failure::{of_archive_command, of_walreceiver};
use pgha_core::observation::{Failing, Postgres, Role};
use pgha_core::types::time::{Instant, Millis};
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use crate::context::Context;
use crate::postgres::client::heartbeat::Heartbeat;
use crate::postgres::datadir::archive_status;
use crate::postgres::process::log::{self, Log};

/// What fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Task {
    Streaming,
    /// The last segment was archived then, in Unix time; 0: none ever was.
    Archiving {
        archived: u64,
    },
}

/// What the log has said of it.
#[derive(Debug)]
struct Said {
    failing: Failing,
    /// Tells it from its repetitions; `None`: it counts however old it is.
    mark: Option<String>,
}

/// Listens to a Postgres in which something fails.
#[derive(Debug, Default)]
pub(crate) struct Ear {
    /// Since when.
    task: Option<(Task, Instant)>,
    reading: Option<JoinHandle<Option<Said>>>,
    /// When the log is read again.
    again: Instant,
    /// The last words, and when they were new.
    said: Option<(Said, Instant)>,
}

/// A standby that was just started, or sent elsewhere, streams within this, and a failed archive command has been tried again.
const PATIENCE: Millis = Millis::from_secs(5);

/// Between two looks into the log.
const PAUSE: Millis = Millis::from_secs(10);

/// A walreceiver that cannot connect says so again within this, whatever the network does (`tcp_syn_retries`, tcp(7)). Where it
/// does not, something else keeps the standby from streaming.
const STALE: Millis = Millis::from_secs(300);

/// Longer than a disk that is well takes.
const READING: Duration = Duration::from_secs(10);

impl Ear {
    /// What fails by this look at Postgres, as soon as its log has said why.
    pub(crate) fn listen(
        &mut self,
        context: &Arc<Context>,
        wake: &Arc<Notify>,
        (postgres, heartbeat): (&Postgres, Option<&Heartbeat>),
        now: Instant,
    ) -> Option<Failing> {
        let task = task(postgres, heartbeat);
        if self.task.map(|(known, _)| known) != task {
            *self = Self { task: task.map(|task| (task, now)), ..Self::default() };
        }
        let (task, since) = self.task?;
        if let Some(read) = self.reading.take_if(|reading| reading.is_finished()).and_then(FutureExt::now_or_never) {
            self.again = now + PAUSE;
            self.hear(read.ok().flatten(), now);
        }
        if self.reading.is_none() && now >= self.again && now.since(since) >= PATIENCE {
            let (context, wake) = (context.clone(), wake.clone());
            self.reading = Some(tokio::spawn(async move {
                let said = tokio::time::timeout(READING, read(&context, task)).await;
                wake.notify_one();
                said.ok().flatten()
            }));
        }
        self.heard(now)
    }

    fn hear(&mut self, said: Option<Said>, now: Instant) {
        let last = self.said.take();
        self.said = said.map(|said| {
            let repeats = |(last, _): &(Said, Instant)| said.mark.is_some() && last.mark == said.mark;
            let new = last.filter(repeats).map_or(now, |(_, new)| new);
            (said, new)
        });
    }

    fn heard(&self, now: Instant) -> Option<Failing> {
        let (said, _) = self.said.as_ref().filter(|(_, new)| now.since(*new) < STALE)?;
        Some(said.failing.clone())
    }
}

fn task(postgres: &Postgres, heartbeat: Option<&Heartbeat>) -> Option<Task> {
    match postgres {
        // It is not consistent yet, and needs WAL that it has not.
        Postgres::Starting { awaits: Some(_), as_primary: false, .. } => Some(Task::Streaming),
        Postgres::Running(running) => match &running.role {
            Role::Standby(standby) => (!standby.streaming && standby.upstream.is_some()).then_some(Task::Streaming),
            Role::Primary(_) => {
                let archiver = heartbeat?.archiver;
                (archiver.failed > archiver.archived).then_some(Task::Archiving { archived: archiver.archived })
            }
        },
        _ => None,
    }
}

async fn read(context: &Context, task: Task) -> Option<Said> {
    let (config, data_dir) = (&context.config, &context.config.postgres.data_dir);
    let log = async { Log::newest(config, None).await.read(data_dir).await };
    match task {
        Task::Streaming => {
            let complaint = of_walreceiver(&log.await?)?;
            Some(Said { failing: Failing::Streaming(complaint.failure), mark: Some(complaint.prefix) })
        }
        Task::Archiving { archived } => {
            let waits = tokio::task::spawn_blocking({
                let data_dir = data_dir.clone();
                move || archive_status::waiting(&data_dir).is_ok_and(|waiting| !waiting.is_empty())
            });
            // Another member may have archived since what failed here as that of an earlier primary.
            if !waits.await.ok()? {
                return None;
            }
            let why = log.await.as_deref().and_then(of_archive_command);
            let why = why.unwrap_or_else(|| format!("the archive command fails; {}", log::hint(config)));
            let last = i64::try_from(archived).ok().filter(|seconds| *seconds > 0);
            let last = last.and_then(|seconds| Timestamp::from_second(seconds).ok());
            Some(Said { failing: Failing::Archiving { why, last }, mark: None })
        }
    }
}

#[cfg(test)]
mod tests {
    use pgha_core::diagnostics::failure::{Class, Failure};

    use super::*;

    #[test]
    fn words_that_are_not_repeated_are_believed_for_a_while() {
        let failing = Failing::Streaming(Failure::new(Class::Unreachable, "Connection refused"));
        let said = |mark: Option<&str>| Some(Said { failing: failing.clone(), mark: mark.map(str::to_owned) });
        let (begun, over) = (Instant(1000), Instant(1000) + STALE);
        for (first, second, heard) in [
            (Some("10:00 [7]"), Some("10:00 [7]"), None),
            (Some("10:00 [7]"), Some("10:05 [8]"), Some(&failing)),
            (None, None, Some(&failing)),
        ] {
            let mut ear = Ear::default();
            ear.hear(said(first), begun);
            assert_eq!(ear.heard(begun), Some(failing.clone()));
            ear.hear(said(second), over);
            assert_eq!(ear.heard(over).as_ref(), heard, "{first:?} {second:?}");
            ear.hear(None, over);
            assert_eq!(ear.heard(over), None);
        }
    }
}
