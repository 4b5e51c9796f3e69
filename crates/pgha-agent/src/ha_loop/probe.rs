//! Determines the state of the local PostgreSQL from its files, its processes and the heartbeat query.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::Either;
use jiff::Timestamp;
use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::observation::{Closed, Freezer, Postgres, Refusal, Role, Running, Standby};
use pgha_core::types::lsn::Timeline;
use pgha_core::types::time::Instant;
use pgha_host::cgroup::Cgroup;
use pgha_host::clock;
use pgha_host::postmaster::{Postmaster, Work};
use pgha_member::deadlines::look_within;
use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::error::QueryError;
use pgha_postgres::client::heartbeat::{Heartbeat, ServerRole};
use pgha_postgres::closed_standby::{self, ClosedStandby, Sample};
use pgha_postgres::datadir::control;
use pgha_postgres::process::exit;
use pgha_postgres::process::log::Log;
use pgha_postgres::wal_sources::WalSources;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio_postgres::error::SqlState;

use super::data_dir::{self, Content, DataDir, RunningServer};
use super::observed::this_second;
use crate::context::Context;
use crate::monitors::archive_end::ArchiveEnd;
use crate::system::io_worker::{IoTimeout, IoWorker};

/// The longest response time of a healthy ZooKeeper ensemble.
pub(super) const BRIEF: Duration = Duration::from_millis(100);

/// The connection to the local PostgreSQL, and what is known about its postmaster.
#[derive(Debug)]
pub(super) struct PostgresProbe {
    context: Arc<Context>,
    connection: Connection,
    wake: Arc<Notify>,
    memory: PostmasterMemory,
    files: IoWorker<u64, DataDir>,
    floors: IoWorker<u64, Option<BTreeMap<&'static str, u64>>>,
    titles: IoWorker<u64, bool>,
    recovery: IoWorker<u64, std::io::Result<Option<Sample>>>,
    /// Numbers the probes, so that a late result of an earlier one is ignored.
    looks: u64,
    /// The path of the data directory as the kernel has it, as last seen.
    pub(super) real_data_dir: PathBuf,
    /// The directories of tablespaces, as last seen.
    tablespaces: BTreeSet<String>,
    /// Directories left behind by a clone existed at the last probe.
    pub(super) leftovers: bool,
    /// The data directory has moved.
    moved: bool,
    /// A server that has exited since the last probe.
    pub(super) gone: Option<ExitedServer>,
}

/// A server that has exited.
#[derive(Debug)]
pub(super) struct ExitedServer {
    pub(super) postmaster: Postmaster,
    pub(super) was_primary: bool,
    pub(super) at: Timestamp,
    /// Its log, if that was located while it ran.
    pub(super) log: Option<Log>,
}

#[derive(Debug, Default)]
struct PostmasterMemory {
    postmaster: Option<Postmaster>,
    since: Instant,
    answered: Option<Instant>,
    was_primary: bool,
    /// Its files last showed it as a standby.
    standby: bool,
    /// The highest timeline seen. PostgreSQL shows it in different places at different times, and it never decreases.
    timeline: Option<Timeline>,
    /// Its CPU time and I/O at the last failed query, and when that was.
    used: Option<(Duration, u64, Instant)>,
    /// The last probe found logins that wait for a lock.
    had_blocked_logins: bool,
    /// Since when a lock blocks the agent.
    locked_since: Option<Instant>,
    /// Shared with the thread that observes a closed standby, so that a late sample still saves the next one work.
    closed: Arc<Mutex<Option<ClosedStandby>>>,
    /// The last probe found a closed standby.
    was_closed: bool,
    wal_sources: Option<WalSources>,
    /// For a cluster that is being restored from its archive.
    archive_end: ArchiveEnd,
    /// Locates its log. systemd is queried early, because it is busy when PostgreSQL exits, which would delay a
    /// failover.
    log: Option<JoinHandle<Log>>,
}

/// An unresponsive server counts as busy if its CPU time is at least the elapsed time divided by this.
const AT_WORK: u32 = 20;

/// Likewise if it has read or written this many bytes.
const BUSY_BYTES: u64 = 64 << 10;

/// The message of the refusal for a login that waits.
const BLOCKED_LOGINS: &str = "logins wait for a lock on pg_authid or pg_database";

impl PostgresProbe {
    pub(super) fn new(context: &Arc<Context>, wake: &Arc<Notify>) -> Self {
        Self {
            connection: Connection::for_ha_loop(
                &context.config,
                look_within(&context.config.timing()).duration(),
                wake.clone(),
            ),
            context: context.clone(),
            wake: wake.clone(),
            memory: PostmasterMemory::default(),
            // A late result does not wake the loop; the next probe repeats the work.
            files: IoWorker::new(Arc::default()),
            floors: IoWorker::new(Arc::default()),
            titles: IoWorker::new(Arc::default()),
            recovery: IoWorker::new(Arc::default()),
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

    /// The cgroup of that postmaster.
    pub(super) fn cgroup(&self) -> std::io::Result<Cgroup> {
        let postmaster = self.postmaster().ok_or_else(|| std::io::Error::other("PostgreSQL is not running"))?;
        Cgroup::of(postmaster, &self.context.config.postgres.unit)
    }

    pub(super) fn freezer(&self) -> Freezer {
        match self.cgroup() {
            Ok(cgroup) if cgroup.is_frozen() => Freezer::Frozen,
            Ok(_) => Freezer::Ready,
            Err(_) => Freezer::Unavailable,
        }
    }

    /// The directories of tablespaces, as last seen.
    pub(super) fn tablespaces(&self) -> &BTreeSet<String> {
        &self.tablespaces
    }

    /// Whether the data directory has moved while no server is running in it.
    pub(super) fn has_moved(&self) -> bool {
        self.moved && self.postmaster().is_none()
    }

    /// All postmasters of this data directory. Needs no disk I/O.
    pub(super) fn postmasters(&self) -> Vec<Postmaster> {
        let mut found = Postmaster::working_in(&self.real_data_dir);
        // Those of `pg_upgrade` admit no clients, and end with its job.
        found.retain(|_| !self.context.upgrade.is_between());
        self.postmaster().into_iter().chain(found).collect()
    }

    /// Those of the standby at the last probe.
    pub(super) fn wal_sources(&self) -> Option<&WalSources> {
        self.memory.wal_sources.as_ref()
    }

    /// Determines the state of PostgreSQL within about `deadline`.
    pub(super) async fn look(&mut self, deadline: Duration) -> (Postgres, Option<Heartbeat>) {
        let ends = tokio::time::Instant::now() + deadline;
        let (postgres, heartbeat) = self.query(deadline).await;
        self.memory.wal_sources = heartbeat.as_ref().and_then(WalSources::of);
        let was_closed = std::mem::take(&mut self.memory.was_closed);
        let Some((closed, postmaster)) = self.why_closed(&postgres).zip(self.postmaster()) else {
            return (postgres, heartbeat);
        };
        let (context, known) = (self.context.clone(), self.memory.closed.clone());
        let server = (postmaster, clock::now().since(self.memory.since));
        let read = move || {
            closed_standby::look(&mut known.lock().unwrap_or_else(PoisonError::into_inner), &context, server, closed)
        };
        // A login that waits has used up the deadline.
        let left = ends.saturating_duration_since(tokio::time::Instant::now()).max(BRIEF);
        let sample = self.recovery.run(self.looks, left, read).await;
        match sample.unwrap_or_else(|late| Err(std::io::Error::other(late))) {
            Ok(Some(Sample { system_id, timeline, mut standby, sources })) => {
                (self.memory.was_closed, self.memory.wal_sources) = (true, Some(sources));
                self.await_archive(&mut standby);
                let running = Running { system_id, timeline: self.newest(timeline), role: Role::Standby(standby) };
                (Postgres::Running(Box::new(running)), None)
            }
            // As after a failed query, it stays a synchronous standby.
            Err(error) if was_closed => {
                self.memory.was_closed = true;
                (self.mute(Failure::new(Class::Other, format!("its recovery cannot be observed: {error}")), true), None)
            }
            Ok(None) | Err(_) => (postgres, None),
        }
    }

    /// Why a standby that has not answered may never do so without a primary. A brief lock does not count, because a closed standby
    /// loses its readers. A delayed standby never takes over, and sleeps before the end of its WAL.
    fn why_closed(&mut self, postgres: &Postgres) -> Option<Closed> {
        let is_locked = matches!(postgres, Postgres::Refusing { as_primary: false, refusal }
            if refusal.code == SqlState::LOCK_NOT_AVAILABLE.code() || refusal.message == BLOCKED_LOGINS);
        let now = clock::now();
        self.memory.locked_since = is_locked.then(|| self.memory.locked_since.unwrap_or(now));
        let lasts =
            self.memory.locked_since.is_some_and(|since| now.since(since) >= self.context.config.timing().base_ttl());
        match postgres {
            _ if self.context.conf.is_delayed() => None,
            Postgres::Starting { as_primary: false, .. } => Some(Closed::SnapshotPending),
            _ => lasts.then_some(Closed::CatalogLock),
        }
    }

    /// Reads the files and queries PostgreSQL within `deadline`. For a server that has responded before, both run
    /// concurrently: it may still respond while its disk hangs.
    async fn query(&mut self, deadline: Duration) -> (Postgres, Option<Heartbeat>) {
        let ends = tokio::time::Instant::now() + deadline;
        let left = || ends.saturating_duration_since(tokio::time::Instant::now());
        self.looks += 1;
        if let Some(frozen) = self.frozen() {
            return (frozen, None);
        }
        let (context, look) = (self.context.clone(), self.looks);
        let read = move || data_dir::look(&context);
        let known = self.postmaster().filter(|_| self.memory.answered.is_some());
        let (files, answer) = if known.is_some() {
            let files = self.files.run(look, deadline, read);
            tokio::pin!(files);
            let answer = self.connection.heartbeat(deadline);
            tokio::pin!(answer);
            match futures_util::future::select(&mut answer, &mut files).await {
                Either::Left((answer, _)) => {
                    let timeout = if answer.is_ok() { left().min(BRIEF) } else { left() };
                    (tokio::time::timeout(timeout, files).await.unwrap_or(Err(IoTimeout)), Some(answer))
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
            // A server that has responded once is no longer starting.
            _ if self.memory.answered.is_none() && served.starting => return (self.starting(&served), None),
            _ => match self.frozen() {
                Some(frozen) => return (frozen, None),
                None => self.connection.heartbeat(left()).await,
            },
        };
        match answer {
            // Walsenders exit at once with the postmaster, and a session can outlive them. It would show a primary
            // without standbys, which would then be removed from `sync` and could not take over.
            Ok(_) if !served.postmaster.is_alive() => (self.orphaned(), None),
            Ok(mut heartbeat) => {
                self.memory.had_blocked_logins = false;
                self.connection.keep_spare();
                heartbeat.pending_restart |= served.has_old_environment;
                self.explain_pause(&mut heartbeat, left()).await;
                if let ServerRole::Standby { standby, .. } = &mut heartbeat.role {
                    self.await_archive(standby);
                }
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

    /// The running server according to the files, or else the final state of PostgreSQL. If the disk does not respond,
    /// the last known state of a live postmaster applies. `receives`: it has a walreceiver, so it is no primary.
    fn learn_files(&mut self, files: Result<DataDir, IoTimeout>, receives: bool) -> Result<RunningServer, Postgres> {
        let files = files.inspect(|files| {
            self.real_data_dir.clone_from(files.real.as_ref().unwrap_or(&self.context.config.postgres.data_dir));
            self.tablespaces.clone_from(&files.tablespaces);
            self.leftovers = files.leftovers;
            self.moved = files.moved;
        });
        let served = match files {
            Ok(DataDir { content: Content::RunningServer(served), .. }) => served,
            Ok(DataDir { content: Content::AtRest(at_rest), .. }) => {
                if let Some(lost) = self.postmaster() {
                    if lost.is_exiting() {
                        return Err(self.orphaned());
                    }
                    // Its directory or PID file is gone, but it may serve clients for up to another minute.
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
                RunningServer { postmaster, starting: false, standby, awaits: None, has_old_environment: false }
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
        if let Some(postmaster) = memory.postmaster {
            let log = memory.log.and_then(|log| log.now_or_never()?.ok()).filter(|log| !matches!(log, Log::Unknown));
            self.gone = Some(ExitedServer {
                postmaster,
                was_primary: memory.was_primary || !memory.standby,
                at: this_second(),
                log,
            });
        }
        self.connection.close();
    }

    /// Forgets a server that this agent, or the guard just before it, has killed; its log does not matter. Returns its
    /// postmaster.
    pub(super) fn forget_killed(&mut self) -> Option<Postmaster> {
        self.connection.close();
        std::mem::take(&mut self.memory).postmaster
    }

    /// The state of a frozen server. A query would only time out, and cost the connection.
    fn frozen(&mut self) -> Option<Postgres> {
        (self.freezer() == Freezer::Frozen).then(|| {
            self.memory.was_primary |= !self.memory.standby;
            self.memory.used = None;
            self.mute(Failure::new(Class::Other, "it is frozen"), false)
        })
    }

    /// The state of a server whose postmaster exited during the probe. The exit wakes the loop for the next probe.
    fn orphaned(&self) -> Postgres {
        self.mute(Failure::new(Class::Other, "the postmaster has exited"), false)
    }

    fn mute(&self, failure: Failure, works: bool) -> Postgres {
        let since = self.memory.answered.unwrap_or(self.memory.since);
        Postgres::Unresponsive { since, was_primary: self.memory.was_primary, failure, works }
    }

    /// Whether an unresponsive server has used CPU time or storage since the last failed query, or waits for a CPU.
    /// True at the first failure.
    fn works(&mut self, postmaster: Postmaster) -> bool {
        let (Work { cpu_time: used, storage_bytes: bytes, is_runnable }, now) = (postmaster.work(), clock::now());
        let last = self.memory.used.replace((used, bytes, now)).filter(|(.., at)| Some(*at) > self.memory.answered);
        last.is_none_or(|(used_before, bytes_before, at)| {
            used.saturating_sub(used_before) * AT_WORK >= now.since(at).duration()
                || bytes.saturating_sub(bytes_before) >= BUSY_BYTES
                || is_runnable
        })
    }

    fn starting(&self, served: &RunningServer) -> Postgres {
        let as_primary = self.memory.was_primary || !served.standby;
        Postgres::Starting { since: self.memory.since, as_primary, awaits: served.awaits }
    }

    /// Whether PostgreSQL receives WAL, by the titles of its processes. Reading one may wait for a disk, where memory is swapped out.
    async fn receives(&mut self) -> bool {
        let postmasters = self.postmasters();
        let receives = move || postmasters.iter().any(|postmaster| postmaster.receives());
        self.titles.run(self.looks, BRIEF, receives).await == Ok(true)
    }

    /// Explains a pending login if a lock blocks all logins.
    async fn held_up(&mut self, postmaster: Postmaster) -> Option<Refusal> {
        let read = self.titles.run(self.looks, BRIEF, move || postmaster.has_blocked_logins()).await;
        // One slow read on a busy host must not fail the health check. A second one does, because the disk may hang.
        let waited = std::mem::replace(&mut self.memory.had_blocked_logins, read == Ok(true));
        let waits = read.unwrap_or(waited);
        waits.then(|| Refusal { code: String::new(), message: BLOCKED_LOGINS.to_owned() })
    }

    /// The state of a server that does not respond, or rejects the agent.
    fn unanswered(&mut self, error: &QueryError, refusal: Option<Refusal>, served: &RunningServer) -> Postgres {
        if let Some(refusal) = refusal {
            tracing::debug!(%refusal, "PostgreSQL rejects the agent's connection");
            self.memory.answered = Some(clock::now());
            self.memory.was_primary |= !served.standby;
            return Postgres::Refusing { as_primary: self.memory.was_primary, refusal };
        }
        // A server that is shutting down looks like one that is starting, and accepts no writes either.
        let is_new = self.memory.answered.is_none();
        if error.is_starting() || is_new && error.is_absent() {
            return self.starting(served);
        }
        let failure = error.failure();
        if is_new {
            // The server was ready before this agent started, so only its files show its role.
            self.memory.was_primary |= !served.standby;
            if failure.class == Class::Data {
                // It accepts connections, but reports only corruption.
                self.memory.answered = Some(clock::now());
                return self.mute(failure, false);
            }
        }
        // It is not known yet how long a login takes on this server.
        let may_be_slow = is_new && clock::now().since(self.memory.since) < self.context.config.timing().base_ttl();
        let works = self.works(served.postmaster) || may_be_slow;
        tracing::debug!(%error, works, "PostgreSQL does not respond");
        self.mute(failure, works)
    }

    /// Determines whether replay is paused because a setting is lower than on the primary. Replay writes the primary's
    /// values to the control file before it pauses (`xlog_redo`, `XLOG_PARAMETER_CHANGE`).
    async fn explain_pause(&mut self, heartbeat: &mut Heartbeat, left: Duration) {
        let ServerRole::Standby { standby, .. } = &mut heartbeat.role else { return };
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

    /// A standby whose data this member created itself was restored from a backup.
    fn await_archive(&mut self, standby: &mut Standby) {
        if self.context.data_dir_history.read().unrecorded {
            // Waiting for WAL proves nothing: recovery also waits if the archive is unreachable.
            standby.complete = self.memory.archive_end.is_reached(&self.context);
        }
    }

    /// The highest timeline seen, including this one.
    fn newest(&mut self, timeline: Timeline) -> Timeline {
        *self.memory.timeline.insert(self.memory.timeline.map_or(timeline, |known| known.max(timeline)))
    }

    fn running(&mut self, heartbeat: Heartbeat) -> (Postgres, Option<Heartbeat>) {
        let timeline = self.newest(heartbeat.timeline);
        self.memory.answered = Some(clock::now());
        self.memory.was_primary = matches!(heartbeat.role, ServerRole::Primary(_));
        let role = match &heartbeat.role {
            ServerRole::Primary(primary) => Role::Primary(primary.clone()),
            ServerRole::Standby { standby, .. } => Role::Standby(standby.clone()),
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
