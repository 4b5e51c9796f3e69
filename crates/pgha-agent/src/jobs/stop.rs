//! Shuts PostgreSQL down cleanly, so that the standbys receive all of its WAL.

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use pgha_core::decide::action::Drain;
use pgha_core::observation::ControlState;
use pgha_core::types::name::NodeName;
use pgha_host::activity::Activity;
use pgha_host::postmaster::{Archiver, Postmaster};
use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::error::QueryError;
use pgha_postgres::client::foreign_senders::Members;
use pgha_postgres::client::last_segment;
use pgha_postgres::datadir::{archive_status, control, synchronous_push};
use pgha_postgres::process::exit;
use pgha_postgres::system::cancellation::step;

use super::error::JobError;
use super::progress::unless_stalled;
use super::standbys::Standbys;
use super::stuck_backends::{self, LastSession};
use crate::context::Context;
use crate::pooler::{CalledOff, PoolerDrain};
use crate::system::keepalive;

/// A clean stop that makes no progress for this long is ended by force; a walsender that waits for a dead receiver can hold it forever.
const TIMEOUT: Duration = Duration::from_secs(60);

/// For a statement whose progress is watched instead.
const UNLIMITED: Duration = Duration::from_hours(24 * 365);

/// Between two checks of the remaining processes.
const PAUSE: Duration = Duration::from_millis(10);

/// Between two runs of `pg_controldata` during a shutdown checkpoint.
const CONTROL_PAUSE: Duration = Duration::from_millis(100);

/// WAL files of which the others certainly have the content: their own `wal_keep_size` is four.
pub(super) const FEW: usize = 3;

/// An archiver that makes no progress for this long counts as broken.
const STALL: Duration = Duration::from_secs(3);

/// New clients wait in the balancer while the last segment is filled.
const FILLING: Duration = Duration::from_secs(1);

/// In a drain, the time for the balancers to notice the stop and for filling the last segment. `pgha.lua` admits pooled logins
/// for longer than this.
const DRAIN_NOTICE: Duration = Duration::from_millis(3500);

/// How long the archiver may delay a site switchover or a major upgrade after the standbys have all WAL.
const LAST_PUSH: Duration = Duration::from_secs(5);

/// How long the other site may take to confirm the shutdown checkpoint after its walsender has last read WAL.
const SITE_GRACE: Duration = Duration::from_secs(5);

/// Its time in all, because clients wait. Up to two segments can precede the checkpoint on the link. Less than [`TIMEOUT`].
const SITE_TIMEOUT: Duration = Duration::from_secs(30);

/// How PostgreSQL is stopped.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stop {
    /// Most of the shutdown checkpoint's work is done while clients are still served, and balancers keep new ones waiting before the
    /// others lose their sessions.
    pub(crate) prepared: bool,
    /// Whether the poolers are drained first, and whether a long transaction calls the stop off.
    pub(crate) drain: Drain,
    pub(crate) last_wal: LastWal,
    /// The other site takes over, so it must receive the shutdown checkpoint.
    pub(crate) awaits_site: bool,
    /// The longest wait for load balancers and the archiver before the shutdown begins. A drain has its own limits.
    pub(crate) timeout: Duration,
}

/// What becomes of WAL that is not in the archive yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LastWal {
    /// PostgreSQL archives it before it ends, however long that takes.
    Archived,
    /// The same within [`LAST_PUSH`], because clients wait. The successor is at the other site, whose repositories have no backup
    /// that leads to this WAL, and a standby archives nothing.
    ArchivedIfPrompt,
    /// The standbys have it, and archive it after a promotion ([`super::record_promotion`]), so a broken archive does
    /// not delay the shutdown.
    LeftToOthers,
    /// The same, and a standby is about to be promoted, so the archiver does not even start on the last segment.
    LeftToSuccessor,
    /// A restore abandons it, so no successor would archive it. The backlog is archived while clients are still served, and the
    /// rest before PostgreSQL ends.
    Abandoned,
}

impl LastWal {
    fn delays_shutdown(self) -> bool {
        matches!(self, Self::Archived | Self::Abandoned)
    }

    fn is_archived_here(self) -> bool {
        !matches!(self, Self::LeftToOthers | Self::LeftToSuccessor)
    }
}

impl Stop {
    /// For a standby, whose readers can move to another one.
    pub(super) const OF_STANDBY: Self = Self {
        prepared: true,
        drain: Drain::BestEffort,
        last_wal: LastWal::LeftToOthers,
        awaits_site: false,
        timeout: Duration::from_secs(3),
    };
}

/// Fails if a needed standby is lost, also if PostgreSQL has stopped by then. `called_off` counts only until it is signaled.
pub(crate) async fn stop(
    context: Arc<Context>,
    how: Stop,
    standbys: Standbys,
    called_off: impl Future<Output = String>,
) -> Result<(), JobError> {
    let data_dir = &context.config.postgres.data_dir;
    let Some(postmaster) = step(|| Postmaster::find(data_dir)).await else {
        return Ok(());
    };
    let mut connection = Connection::new(&context.config, Duration::from_secs(2));
    let preparing = async {
        prepare(&context, &mut connection, how, postmaster).await?;
        standbys.await_responses().await;
        Ok::<_, CalledOff>(())
    };
    // An interrupted drain holds no logins once the health checks pass, and the check of the poolers resets them.
    let prepared = tokio::select! {
        biased;
        why = called_off => Err(JobError::CalledOff(why)),
        failure = standbys.await_failure() => Err(failure.into()),
        prepared = Box::pin(preparing) => prepared.map_err(|CalledOff(why)| JobError::CalledOff(why)),
    };
    prepared.inspect_err(|_| context.stopping.store(false, Ordering::Relaxed))?;
    Box::pin(shut_down(&context, connection, how, postmaster, &standbys, async {})).await?;
    if let Some(failure) = standbys.failure() {
        return Err(failure.into());
    }
    if how.last_wal == LastWal::ArchivedIfPrompt
        && let files @ 1.. = unarchived(data_dir).await
    {
        tracing::warn!(
            files,
            "the last WAL is not archived; after the site switchover, no restore at this site reaches it"
        );
    }
    Ok(())
}

/// Signals the postmaster and waits for its exit. No walsender is terminated before `consumers` has ended.
pub(super) async fn shut_down(
    context: &Context,
    mut connection: Connection,
    how: Stop,
    postmaster: Postmaster,
    standbys: &Standbys,
    consumers: impl Future<Output = ()>,
) -> Result<(), JobError> {
    let data_dir = &context.config.postgres.data_dir;
    let members = Members::find(postmaster, &mut connection, &context.config.postgres.replication_user).await;
    let last_session = LastSession::open(&context.config, &mut connection).await;
    drop(connection);
    context.stopping.store(true, Ordering::Relaxed);
    let archiver = if how.last_wal.delays_shutdown() { None } else { postmaster.archiver() };
    if let Some(archiver) = &archiver
        && how.last_wal == LastWal::LeftToSuccessor
        && unarchived(data_dir).await <= FEW
    {
        archiver.finish_current_file();
    }
    if how.last_wal.is_archived_here()
        && let Err(error) = step(|| synchronous_push::enable_if_idle(data_dir)).await
    {
        tracing::debug!(%error, "cannot switch to synchronous archiving; the shutdown will take longer");
    }
    postmaster.stop_fast().map_err(JobError::failed("signalling PostgreSQL"))?;
    let death = exit::of(postmaster);
    let died = async {
        match death {
            Ok(death) => death.await,
            // It is gone already, or the kernel has no pidfd.
            Err(_) => {
                while postmaster.is_alive() {
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    };
    let hurrying = async {
        let mut grace = how.last_wal.is_archived_here().then_some(LAST_PUSH);
        loop {
            tokio::time::sleep(PAUSE).await;
            if let Some(archiver) = &archiver
                && waits_only_for(archiver, context).await
            {
                if let Some(grace) = grace.take() {
                    tokio::time::sleep(grace).await;
                }
                archiver.abort_command();
            }
        }
    };
    let own = last_session.as_ref().map(|session| session.pid);
    let terminating = async {
        consumers.await;
        terminate_senders(context, &members, postmaster, how.awaits_site, own, |name| standbys.is_lost(name)).await
    };
    // The backends that are stuck, if any.
    let stopped = async {
        tokio::select! {
            () = died => Vec::new(),
            () = hurrying => Vec::new(),
            stuck = stuck_backends::find(postmaster) => stuck,
            never = Box::pin(terminating) => match never {},
        }
    };
    let mut file = None;
    let archives = |idle| {
        extend_service_timeout(idle);
        let before = std::mem::replace(&mut file, postmaster.file_of_archiver());
        how.last_wal.delays_shutdown() && before.is_some() && before != file
    };
    match unless_stalled(Some(postmaster), TIMEOUT, archives, stopped).await {
        Some(stuck) if stuck.is_empty() => return Ok(()),
        Some(stuck) => {
            for (pid, backend) in stuck.iter().filter_map(|it| Some((it.pid(), it.description()?))) {
                tracing::error!(pid, backend, "a backend ignores the shutdown; stopping PostgreSQL in immediate mode");
            }
            if let Some(session) = last_session {
                session.flush().await;
            }
        }
        None => {
            tracing::error!(seconds = TIMEOUT.as_secs(), "the shutdown of PostgreSQL makes no progress; killing it");
        }
    }
    let kill = move || postmaster.kill_and_wait(Duration::from_secs(1));
    tokio::task::spawn_blocking(kill).await.map(drop).map_err(JobError::failed("killing PostgreSQL"))
}

/// The other site's time counts from the end of the shutdown checkpoint, which can take long. `own` serves this job.
async fn terminate_senders(
    context: &Context,
    members: &Members,
    postmaster: Postmaster,
    awaits_site: bool,
    own: Option<i32>,
    is_lost: impl Fn(&NodeName) -> bool,
) -> Infallible {
    if awaits_site {
        let spared = [own, members.site()];
        let grace = async {
            while !is_shut_down(context).await {
                tokio::time::sleep(CONTROL_PAUSE).await;
            }
            let mut activity = Activity::default();
            let sends = |_| activity.has_advanced(members.site());
            unless_stalled(None, SITE_GRACE, sends, tokio::time::sleep(SITE_TIMEOUT)).await;
        };
        tokio::select! {
            () = grace => {}
            never = members.terminate_others(postmaster, &spared, &is_lost) => match never {},
        }
    }
    members.terminate_others(postmaster, &[own], &is_lost).await
}

/// Whether the control file shows the shutdown checkpoint.
async fn is_shut_down(context: &Context) -> bool {
    let postgres = &context.config.postgres;
    let read = control::read(&postgres.bin_dir, &postgres.data_dir, TIMEOUT).await;
    read.is_ok_and(|(control, _)| matches!(control.state, ControlState::ShutDown | ControlState::ShutDownInRecovery))
}

/// Whether the shutdown checkpoint is written and sent to the standbys, so that only the archiver delays the exit.
async fn waits_only_for(archiver: &Archiver, context: &Context) -> bool {
    let postgres = &context.config.postgres;
    if archiver.has_walsenders() {
        return false;
    }
    if !postgres.version.ends_checkpointer_last() {
        return !archiver.has_checkpointer();
    }
    let is_written = is_shut_down(context).await;
    if !is_written {
        tokio::time::sleep(CONTROL_PAUSE).await;
    }
    is_written
}

/// Does what can be done of a stop while clients are served, and then drains the poolers.
pub(super) async fn prepare(
    context: &Context,
    connection: &mut Connection,
    how: Stop,
    postmaster: Postmaster,
) -> Result<(), CalledOff> {
    let mut deadline = Instant::now() + how.timeout;
    let left = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
    let flush = async {
        if how.prepared {
            checkpoint(connection, postmaster).await;
        }
        if how.prepared && context.conf.archive().is_some() && how.last_wal != LastWal::Archived {
            archive_backlog(&context.config.postgres.data_dir, left(deadline)).await;
        }
        fill_segment(context, connection, how, left(deadline)).await;
    };
    let (mut drain, ()) = tokio::join!(PoolerDrain::open(context, how.drain), flush);
    if let Some(drain) = &mut drain {
        drain.await_long_transactions().await?;
        // Pooled clients would be held for as long as any balancer does not know of the stop.
        deadline = Instant::now() + DRAIN_NOTICE;
    } else if !how.prepared {
        return Ok(());
    }
    context.stopping.store(true, Ordering::Relaxed);
    context.balancers.turn_away(left(deadline)).await;
    // New clients wait from here on. Only busy writers have begun another segment since the first fill.
    fill_segment(context, connection, how, left(deadline)).await;
    match drain {
        Some(drain) => drain.finish().await,
        None => Ok(()),
    }
}

async fn fill_segment(context: &Context, connection: &mut Connection, how: Stop, left: Duration) {
    let filling = if how.awaits_site { 2 * FILLING } else { FILLING };
    if let Some(size) = context.segment_size().filter(|_| how.prepared && context.conf.archive().is_some())
        && let Err(error) = last_segment::fill(connection, size, how.awaits_site, filling.min(left)).await
    {
        tracing::debug!(%error, "cannot fill the last WAL segment; the shutdown will take longer");
    }
}

async fn checkpoint(connection: &mut Connection, postmaster: Postmaster) {
    let checkpoint = async {
        connection.ready().await?;
        connection.execute("SET statement_timeout = 0; CHECKPOINT", UNLIMITED).await
    };
    let advances = |idle| {
        extend_service_timeout(idle);
        false
    };
    let done = unless_stalled(Some(postmaster), TIMEOUT, advances, checkpoint).await;
    if let Err(error) = done.unwrap_or(Err(QueryError::Timeout(TIMEOUT))) {
        connection.close();
        tracing::warn!(%error, "the checkpoint before the shutdown failed; the shutdown will take longer");
    }
}

/// If systemd is stopping the agent, it must wait for as long as this job does.
fn extend_service_timeout(idle: Duration) {
    keepalive::extend_timeout((2 * TIMEOUT).saturating_sub(idle));
}

/// Lets the archive catch up for as long as it gets on: what has waited for long the others may have no more.
async fn archive_backlog(data_dir: &Path, timeout: Duration) {
    let begun = Instant::now();
    let (mut least, mut since) = (usize::MAX, begun);
    loop {
        let left = unarchived(data_dir).await;
        if left < least {
            (least, since) = (left, Instant::now());
        }
        if left <= FEW || since.elapsed() >= STALL || begun.elapsed() >= timeout {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// How many files wait for the archive.
pub(super) async fn unarchived(data_dir: &Path) -> usize {
    step(|| archive_status::waiting(data_dir).map_or(0, |waiting| waiting.len())).await
}
