//! The local Postgres, looked at: its files, its process, and what it says.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::Either;
use jiff::Timestamp;
use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::observation::{Postgres, Refusal, Role, Running};
use pgha_core::types::lsn::Timeline;
use pgha_core::types::time::Instant;
use pgha_host::clock;
use pgha_host::postmaster::Postmaster;
use pgha_member::deadlines::look_within;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::observed::this_second;
use crate::context::Context;
use crate::postgres::client::heartbeat::{Connection, Heartbeat, QueryError, RoleSeen};
use crate::postgres::datadir::archive_end::ArchiveEnd;
use crate::postgres::datadir::control;
use crate::postgres::datadir::state::{self, Content, DataDir, Served};
use crate::postgres::process::exit;
use crate::postgres::process::log::Log;
use crate::system::io_worker::{Lane, Late};

/// How long an ensemble that is well takes to answer, at most.
pub(super) const BRIEF: Duration = Duration::from_millis(100);

/// The view on the local Postgres: a connection, and what is remembered of its postmaster.
#[derive(Debug)]
pub(super) struct PostgresProbe {
    context: Arc<Context>,
    connection: Connection,
    wake: Arc<Notify>,
    memory: PostmasterMemory,
    files: Lane<u64, DataDir>,
    floors: Lane<u64, Option<BTreeMap<&'static str, u64>>>,
    titles: Lane<u64, bool>,
    /// Counts looks: an answer to an earlier one is no news.
    looks: u64,
    /// The path of the data directory as the kernel has it, as last seen.
    pub(super) real_data_dir: PathBuf,
    /// The directories of tablespaces, as last seen.
    tablespaces: BTreeSet<String>,
    /// What a copy leaves behind was there when last seen.
    pub(super) leftovers: bool,
    /// The data directory is another one by now.
    moved: bool,
    /// Since the last look.
    pub(super) gone: Option<Gone>,
}

/// A Postgres that is gone.
#[derive(Debug)]
pub(super) struct Gone {
    pub(super) was_primary: bool,
    pub(super) at: Timestamp,
    /// Where its words are, if that was found while it ran.
    pub(super) log: Option<Log>,
}

#[derive(Debug, Default)]
struct PostmasterMemory {
    postmaster: Option<Postmaster>,
    since: Instant,
    answered: Option<Instant>,
    was_primary: bool,
    /// It was started as a standby, when its files last said so.
    standby: bool,
    /// Postgres shows its newest timeline in different places at different times; it never goes back.
    timeline: Option<Timeline>,
    /// How long it had used the processor when it did not answer, and when that was.
    used: Option<(Duration, Instant)>,
    /// Of a cluster that comes back from it.
    archive_end: ArchiveEnd,
    /// Where its words are. systemd is asked early: it is busy when Postgres dies, and a failover would wait for its answer.
    log: Option<JoinHandle<Log>>,
}

/// Of the time since the last question: a server that uses so much of a processor is at work.
const AT_WORK: u32 = 20;

impl PostgresProbe {
    pub(super) fn new(context: &Arc<Context>, wake: &Arc<Notify>) -> Self {
        Self {
            connection: Connection::of_the_loop(
                &context.config,
                look_within(&context.config.timing()).duration(),
                wake.clone(),
            ),
            context: context.clone(),
            wake: wake.clone(),
            memory: PostmasterMemory::default(),
            // The next look asks again; nobody is woken for what comes late.
            files: Lane::new(Arc::default()),
            floors: Lane::new(Arc::default()),
            titles: Lane::new(Arc::default()),
            looks: 0,
            real_data_dir: context.config.postgres.data_dir.clone(),
            tablespaces: BTreeSet::new(),
            leftovers: false,
            moved: false,
            gone: None,
        }
    }

    /// The connection, for statements of the loop's own.
    pub(super) fn connection(&mut self) -> &mut Connection {
        &mut self.connection
    }

    /// The postmaster as last seen, if it lives.
    pub(super) fn postmaster(&self) -> Option<Postmaster> {
        self.memory.postmaster.filter(|postmaster| postmaster.is_alive())
    }

    /// The directories of tablespaces, as last seen.
    pub(super) fn tablespaces(&self) -> &BTreeSet<String> {
        &self.tablespaces
    }

    /// Whether no Postgres works in the data directory, and that is another one by now: a disk was mounted over it, or a link
    /// changed.
    pub(super) fn has_moved(&self) -> bool {
        self.moved && self.postmaster().is_none()
    }

    /// Every postmaster of this data directory, whether the disk answers or not.
    pub(super) fn postmasters(&self) -> Vec<Postmaster> {
        let found = Postmaster::working_in(&self.real_data_dir);
        self.postmaster().into_iter().chain(found).collect()
    }

    /// Looks at the files and asks Postgres, all within `deadline`. Neither waits for the other where a Postgres is known that
    /// has answered: its disk may hang, and it answers all the same.
    pub(super) async fn look(&mut self, deadline: Duration) -> (Postgres, Option<Heartbeat>) {
        let ends = tokio::time::Instant::now() + deadline;
        let left = || ends.saturating_duration_since(tokio::time::Instant::now());
        self.looks += 1;
        let (context, look) = (self.context.clone(), self.looks);
        let read = move || state::look(&context);
        let known = self.postmaster().filter(|_| self.memory.answered.is_some());
        let (files, answer) = if known.is_some() {
            let files = self.files.run(look, deadline, read);
            tokio::pin!(files);
            let answer = self.connection.heartbeat(deadline);
            tokio::pin!(answer);
            match futures_util::future::select(&mut answer, &mut files).await {
                Either::Left((answer, _)) => {
                    let patience = if answer.is_ok() { left().min(BRIEF) } else { left() };
                    (tokio::time::timeout(patience, files).await.unwrap_or(Err(Late)), Some(answer))
                }
                Either::Right((files, _)) => (files, Some(answer.await)),
            }
        } else {
            (self.files.run(look, deadline, read).await, None)
        };
        let receives = files.is_err() && self.memory.answered.is_none() && self.receives().await;
        let served = match self.learn_files(files, receives) {
            Ok(served) => served,
            Err(postgres) => return (postgres, None),
        };
        let answer = match answer {
            Some(answer) if known == Some(served.postmaster) => answer,
            // A server that has answered does not say any more that it starts.
            _ if self.memory.answered.is_none() && served.starting => return (self.starting(&served), None),
            _ => self.connection.heartbeat(left()).await,
        };
        match answer {
            // Its other processes end with a postmaster, walsenders at once. A session that ends later shows a primary without standbys: they
            // would be struck off, and could not take over.
            Ok(_) if !served.postmaster.is_alive() => (self.orphaned(), None),
            Ok(mut heartbeat) => {
                self.connection.keep_spare();
                self.explain_pause(&mut heartbeat, left()).await;
                self.await_archive(&mut heartbeat);
                self.running(heartbeat)
            }
            Err(error) => {
                let refusal = match error.refusal() {
                    None if self.connection.is_opening() => self.held_up(served.postmaster).await,
                    refusal => refusal,
                };
                (self.unanswered(&error, refusal, &served), None)
            }
        }
    }

    /// What the files say of a postmaster; else all there is to say of Postgres. Where the disk does not answer, what is known
    /// goes on to count for a postmaster that lives. `receives`: it has a walreceiver, as no primary has.
    fn learn_files(&mut self, files: Result<DataDir, Late>, receives: bool) -> Result<Served, Postgres> {
        let files = files.inspect(|files| {
            self.real_data_dir.clone_from(files.real.as_ref().unwrap_or(&self.context.config.postgres.data_dir));
            self.tablespaces.clone_from(&files.tablespaces);
            self.leftovers = files.leftovers;
            self.moved = files.moved;
        });
        let served = match files {
            Ok(DataDir { content: Content::Served(served), .. }) => served,
            Ok(DataDir { content: Content::AtRest(at_rest), .. }) => {
                if let Some(lost) = self.postmaster() {
                    if lost.is_exiting() {
                        return Err(self.orphaned());
                    }
                    // Its directory or pid file is gone, it is not: it may serve clients for up to a minute more.
                    tracing::error!(
                        ?lost,
                        "PostgreSQL is running, but its postmaster.pid or data directory is missing"
                    );
                    let why = "its postmaster.pid or data directory is missing";
                    return Err(self.mute(Failure::new(Class::Other, why), false));
                }
                self.forget_postmaster();
                return Err(at_rest);
            }
            Err(late) => {
                tracing::debug!(%late, "cannot read the data directory");
                let Some(postmaster) = self.postmasters().first().copied() else {
                    self.forget_postmaster();
                    let data_dir = self.context.config.postgres.data_dir.display();
                    return Err(Postgres::Unusable(format!("{data_dir}: {late}")));
                };
                // It may be a primary, unless its files have said otherwise.
                let standby = receives || self.memory.standby && self.memory.postmaster == Some(postmaster);
                Served { postmaster, starting: false, standby, awaits: None }
            }
        };
        if self.memory.postmaster != Some(served.postmaster) {
            let (postmaster, since) = (Some(served.postmaster), clock::now());
            let context = self.context.clone();
            let log = Some(tokio::spawn(async move { Log::newest(&context.config, None).await }));
            self.memory = PostmasterMemory { postmaster, since, log, ..PostmasterMemory::default() };
            self.connection.close();
            self.wake_at_death_of(served.postmaster);
        }
        self.memory.standby = served.standby;
        Ok(served)
    }

    fn forget_postmaster(&mut self) {
        let memory = std::mem::take(&mut self.memory);
        if memory.postmaster.is_some() {
            let log = memory.log.and_then(|log| log.now_or_never()?.ok()).filter(|log| !matches!(log, Log::Unknown));
            self.gone = Some(Gone { was_primary: memory.was_primary || !memory.standby, at: this_second(), log });
        }
        self.connection.close();
    }

    /// This agent has killed it, or its guard has a moment before: its log does not matter. Whether there was one.
    pub(super) fn forget_killed(&mut self) -> bool {
        self.connection.close();
        std::mem::take(&mut self.memory).postmaster.is_some()
    }

    /// A server whose postmaster has died during the look. Its death wakes the loop for the next one.
    fn orphaned(&self) -> Postgres {
        self.mute(Failure::new(Class::Other, "the postmaster has exited"), false)
    }

    fn mute(&self, failure: Failure, works: bool) -> Postgres {
        let since = self.memory.answered.unwrap_or(self.memory.since);
        Postgres::Unresponsive { since, was_primary: self.memory.was_primary, failure, works }
    }

    /// Whether a server that does not answer has used the processor since it did not answer before. At first nobody knows: then it has.
    fn works(&mut self, postmaster: Postmaster) -> bool {
        let (used, now) = (postmaster.processor_time(), clock::now());
        let last = self.memory.used.replace((used, now)).filter(|(_, at)| Some(*at) > self.memory.answered);
        last.is_none_or(|(before, at)| used.saturating_sub(before) * AT_WORK >= now.since(at).duration())
    }

    fn starting(&self, served: &Served) -> Postgres {
        let as_primary = self.memory.was_primary || !served.standby;
        Postgres::Starting { since: self.memory.since, as_primary, awaits: served.awaits }
    }

    /// Whether Postgres receives WAL, by the titles of its processes. Reading one may wait for a disk, where memory is swapped out.
    async fn receives(&mut self) -> bool {
        let postmasters = self.postmasters();
        let receives = move || postmasters.iter().any(|postmaster| postmaster.receives());
        self.titles.run(self.looks, BRIEF, receives).await == Ok(true)
    }

    /// Why a login has not come to its end, where it is that nobody's does.
    async fn held_up(&mut self, postmaster: Postmaster) -> Option<Refusal> {
        let waits = self.titles.run(self.looks, BRIEF, move || postmaster.holds_up_logins()).await == Ok(true);
        let message = "logins wait for a lock on pg_authid or pg_database";
        waits.then(|| Refusal { code: String::new(), message: message.to_owned() })
    }

    /// A postmaster that does not answer, or refuses the agent.
    fn unanswered(&mut self, error: &QueryError, refusal: Option<Refusal>, served: &Served) -> Postgres {
        if let Some(refusal) = refusal {
            tracing::debug!(%refusal, "PostgreSQL rejects the agent's connection");
            self.memory.answered = Some(clock::now());
            self.memory.was_primary |= !served.standby;
            return Postgres::Refusing { as_primary: self.memory.was_primary, refusal };
        }
        // Shutting down looks the same as starting up, and is as able to accept a write: not at all.
        let is_new = self.memory.answered.is_none();
        if error.is_starting() || is_new && error.is_absent() {
            return self.starting(served);
        }
        let failure = error.failure();
        if is_new {
            // Its files say that it takes connections. This agent has started later, and knows nothing else of it.
            self.memory.was_primary |= !served.standby;
            if failure.class == Class::Data {
                // It has nothing for them but this.
                self.memory.answered = Some(clock::now());
                return self.mute(failure, false);
            }
        }
        // How long this server may need for a login nobody knows yet.
        let works = is_new || self.works(served.postmaster);
        tracing::debug!(%error, works, "PostgreSQL does not respond");
        self.mute(failure, works)
    }

    /// A replay that is paused: by somebody, or for want of a setting. What the primary had is in the control file, which replay
    /// brings up to date before it pauses (`xlog_redo`, `XLOG_PARAMETER_CHANGE`).
    async fn explain_pause(&mut self, heartbeat: &mut Heartbeat, left: Duration) {
        let RoleSeen::Standby { standby, .. } = &mut heartbeat.role else { return };
        if !standby.paused {
            return;
        }
        let context = self.context.clone();
        let read = move || {
            let postgres = &context.config.postgres;
            let floors = control::floors(&postgres.bin_dir, &postgres.data_dir);
            tokio::runtime::Handle::current()
                .block_on(floors)
                .inspect_err(|error| tracing::debug!(%error, "cannot determine why WAL replay is paused"))
                .ok()
        };
        match self.floors.run(self.looks, left, read).await {
            Ok(floors) => {
                standby.shortage = floors.and_then(|floors| control::shortage(&heartbeat.capacity, &floors));
            }
            Err(late) => tracing::debug!(%late, "cannot determine why WAL replay is paused"),
        }
    }

    /// Data that this member made itself, and that is a standby's, is from a backup.
    fn await_archive(&mut self, heartbeat: &mut Heartbeat) {
        if let RoleSeen::Standby { standby, .. } = &mut heartbeat.role
            && self.context.data_dir_history.read().unrecorded
        {
            // That it waits for WAL says little: an archive that does not answer has none for it, either.
            standby.complete = self.memory.archive_end.is_reached(&self.context);
        }
    }

    fn running(&mut self, heartbeat: Heartbeat) -> (Postgres, Option<Heartbeat>) {
        let timeline = self.memory.timeline.max(Some(heartbeat.timeline)).unwrap_or(heartbeat.timeline);
        self.memory.timeline = Some(timeline);
        self.memory.answered = Some(clock::now());
        self.memory.was_primary = matches!(heartbeat.role, RoleSeen::Primary(_));
        let role = match &heartbeat.role {
            RoleSeen::Primary(primary) => Role::Primary(primary.clone()),
            RoleSeen::Standby { standby, .. } => Role::Standby(standby.clone()),
        };
        let running = Running { system_id: heartbeat.system_id, timeline, role };
        (Postgres::Running(Box::new(running)), Some(heartbeat))
    }

    fn wake_at_death_of(&self, postmaster: Postmaster) {
        let wake = self.wake.clone();
        match exit::of(postmaster) {
            Ok(death) => {
                tokio::spawn(async move {
                    death.await;
                    wake.notify_one();
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot watch the postmaster; its exit will be noticed only at the next heartbeat");
            }
        }
    }
}

/// The words of a Postgres that is gone are being read.
#[derive(Debug)]
pub(super) struct Dying {
    pub(super) was_primary: bool,
    pub(super) at: Timestamp,
    pub(super) words: JoinHandle<Option<Failure>>,
}
