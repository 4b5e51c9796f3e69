//! Promotion, bounded by the lease; and the archive's gap that the old primary left.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant as StdInstant};

use pgha_core::config::Config;
use pgha_core::observation::DataDirHistory;
use pgha_core::types::lsn::{Segment, SegmentSize, Timeline, TimelineHistory};
use pgha_core::types::name::Epoch;
use pgha_core::types::time::Instant;
use pgha_host::clock;
use pgha_host::postmaster::Postmaster;
use tokio::sync::Notify;

use super::progress::unless_stalled;
use super::{JobError, Permit, step};
use crate::context::Context;
use crate::postgres::client::heartbeat::{Connection, FETCHES, REPLAY_WAITS, RoleSeen};
use crate::postgres::client::recovery_conflict;
use crate::postgres::config::restore_gate::{self, Mark};
use crate::postgres::datadir::archive_status::{is_ancestor, is_whole};
use crate::postgres::datadir::timeline_reservation;

/// For one question.
const ANSWER: Duration = Duration::from_secs(2);

/// A promotion has failed if it makes no progress for this long. The lease, not this, bounds the danger.
const PATIENCE: Duration = Duration::from_secs(60);

/// What keeps a promotion from its end for so long does not pass by itself.
const STALL_TIMEOUT: Duration = Duration::from_millis(500);

/// An archive that may have more WAL than this standby gets so long for one file. After that it counts as one that refuses.
const FETCH: Duration = Duration::from_secs(15);

/// The same for a standby that has all that was acknowledged: a command that does not ask the archive has ended by then.
const NEEDLESS_FETCH: Duration = Duration::from_millis(30);

/// A promotion, and its bounds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Promotion {
    /// The leadership under which it happens.
    pub(crate) epoch: Epoch,
    /// Not ordered after this instant.
    pub(crate) not_after: Instant,
    /// The timeline that the standby is on, or an earlier one.
    pub(crate) own: Timeline,
    /// The timeline that it begins.
    pub(crate) timeline: Timeline,
}

/// See the module. Tells as soon as clients can write: what is left then is nothing that they need wait for.
pub(crate) async fn promote(
    context: Arc<Context>,
    permit: Permit,
    mut connection: Connection,
    promotion: Promotion,
    serves: Arc<Notify>,
) -> Result<(), JobError> {
    let Promotion { epoch, not_after, own, timeline } = promotion;
    let asking = || JobError::failed("querying PostgreSQL");
    let data_dir = &context.config.postgres.data_dir;
    while let Err(error) = connection.ready().await {
        // A place may become free at any time, and until then nothing has been done.
        if error.refusal().is_none() || clock::now() >= not_after {
            return Err(asking()(error));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let run_dir = &context.config.run_dir;
    Mark::Redirected.clear(&context.config).map_err(JobError::file(run_dir))?;
    let reserved = step(|| timeline_reservation::take(data_dir, own, timeline))
        .await
        .and_then(|()| timeline_reservation::order(run_dir, timeline));
    reserved.map_err(JobError::failed("reserving timeline IDs in pg_wal"))?;
    let recorded = step(|| context.data_dir_history.record(|it| it.promotes(epoch, timeline))).await;
    recorded.map_err(JobError::failed("recording the promotion"))?;
    let postmaster = step(|| Postmaster::find(data_dir)).await;
    // Nothing may come between the look at the clock and the order.
    connection.ready().await.map_err(asking())?;
    let permitted = permit.act();
    if permitted.is_err() || clock::now() >= not_after {
        let undone = step(|| context.data_dir_history.record(DataDirHistory::promotes_not)).await;
        undone.map_err(JobError::failed("recording the canceled promotion"))?;
        return permitted.and(Err(JobError::other("too little of the lease is left to promote")));
    }
    connection.execute("SELECT pg_promote(wait => false)", ANSWER).await.map_err(asking())?;
    let promoted = promoted(&context.config, &mut connection);
    let promoted = unless_stalled(postmaster, PATIENCE, |_| false, promoted).await;
    promoted.ok_or_else(|| JobError::other(format!("the promotion has made no progress for {PATIENCE:?}")))??;
    serves.notify_one();
    let heartbeat = connection.heartbeat(ANSWER).await.map_err(asking())?;
    if !matches!(heartbeat.role, RoleSeen::Primary(_)) {
        return Err(JobError::other("PostgreSQL is still in recovery"));
    }
    timeline_reservation::forget_order(run_dir).map_err(JobError::file(run_dir))?;
    if heartbeat.timeline != timeline {
        // Somebody wrote nonsense into ZooKeeper: see there.
        tracing::warn!(expected = %timeline, got = %heartbeat.timeline, "PostgreSQL chose an unexpected timeline ID");
    }
    step(|| note(&context, heartbeat.timeline)).await.map_err(JobError::failed("recording the timeline"))
}

/// Waits for the end of a promotion, and sees to it that there is one.
async fn promoted(config: &Config, connection: &mut Connection) -> Result<(), JobError> {
    let for_archive = if Mark::Leaving.is_fresh(config) { NEEDLESS_FETCH } else { FETCH };
    let progress = format!(
        "SELECT CASE WHEN NOT pg_is_in_recovery() THEN 'done' WHEN pg_get_wal_replay_pause_state() = 'paused' THEN 'paused'
                     WHEN {REPLAY_WAITS} THEN 'conflict'
                     WHEN {FETCHES} THEN 'fetching after ' || pg_last_wal_replay_lsn() ELSE 'under way' END"
    );
    let (mut known, mut since) = (None, StdInstant::now());
    loop {
        let seen = connection.text(&progress).await.ok().flatten();
        if seen != known {
            (known, since) = (seen, StdInstant::now());
        }
        let stands_still = since.elapsed() > STALL_TIMEOUT;
        match known.as_deref() {
            Some("done") => return Ok(()),
            // A promotion ends a pause that somebody has asked for, but not one for want of a setting.
            Some("paused") if stands_still => {
                return Err(JobError::other("cannot promote while WAL replay is paused"));
            }
            Some("conflict") if stands_still => {
                if let Err(error) = recovery_conflict::end(connection).await {
                    tracing::warn!(%error, "cannot terminate the sessions that block WAL replay; retrying");
                }
                known = None;
            }
            Some(state) if state.starts_with("fetching") && since.elapsed() > for_archive => {
                if for_archive == FETCH {
                    tracing::warn!(state, "the archive does not respond; promoting without any further WAL from it");
                }
                step(|| restore_gate::close(config, Mark::Leaving)).await.map_err(JobError::file(&config.run_dir))?;
                known = None;
            }
            _ => {}
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Remembers a promotion that was seen, once. What belongs to it comes before the record: a crash in between does it again.
pub(crate) fn note(context: &Context, timeline: Timeline) -> io::Result<()> {
    if context.data_dir_history.read().promoted_to == Some(timeline) {
        return Ok(());
    }
    if context.config.archive.is_some() {
        let size = context.segment_size().ok_or_else(|| io::Error::other("the WAL segment size is not known yet"))?;
        match archive_again(&context.config.postgres.data_dir, timeline, size) {
            Ok(files) => tracing::info!(files, "requeued WAL that the former primary may not have archived"),
            // The promotion stands; a gap in the archive is worth a complaint, not a failover.
            Err(error) => {
                tracing::error!(%error, "cannot requeue the previous timeline's WAL for archiving; take a backup")
            }
        }
    }
    context.data_dir_history.record(|it| it.promoted(timeline))
}

/// With `archive_mode = on` a standby marks every segment, and every history, that it received as archived
/// (`XLogArchiveForceDone`), be it true or not. What the dead primary had not archived would be missing for ever; archiving
/// twice is harmless. Numbers that this promotion has skipped go with them.
///
/// Not so the segment in which a timeline ended: here it has the history's part and then whatever was in its file before,
/// another member has something else behind that part, and an archive that has the one refuses the other for ever. Nobody
/// needs it, because the next timeline's first segment begins with the same part.
fn archive_again(data_dir: &Path, timeline: Timeline, size: SegmentSize) -> io::Result<usize> {
    let wal = data_dir.join("pg_wal");
    let history = std::fs::read_to_string(wal.join(format!("{:08X}.history", timeline.0)))?;
    let history = TimelineHistory::parse(&history).map_err(io::Error::other)?;
    if let Some(parent) = history.0.last() {
        timeline_reservation::archive(data_dir, parent.parent, timeline)?;
    }
    leave_out(&wal, timeline, &history, size)?;
    let mut again = 0;
    for entry in std::fs::read_dir(wal.join("archive_status"))? {
        let path = entry?.path();
        let Some(name) = path.file_name().and_then(|name| name.to_str()).and_then(|n| n.strip_suffix(".done")) else {
            continue;
        };
        if (is_whole(name, &history, size) || is_ancestor(name, &history)) && wal.join(name).exists() {
            match std::fs::rename(&path, path.with_extension("ready")) {
                Ok(()) => again += 1,
                // A checkpoint has recycled the segment meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(again)
}

/// Marks as archived what is not to be: segments in which an earlier timeline ended, and those behind such an end. One that has
/// no mark, as `pg_rewind` may leave it, gets the other mark at the next checkpoint (`XLogArchiveCheckDone`), and where the old
/// primary had gone on and archived it, the archive would refuse this one, and take nothing else, for ever.
fn leave_out(wal: &Path, timeline: Timeline, history: &TimelineHistory, size: SegmentSize) -> io::Result<()> {
    for entry in std::fs::read_dir(wal)? {
        let name = entry?.file_name();
        let Some(name) = name.to_str() else { continue };
        if Segment::parse(name).is_none_or(|it| it.timeline >= timeline) || is_whole(name, history, size) {
            continue;
        }
        let status = wal.join("archive_status").join(name);
        let (ready, done) = (status.with_added_extension("ready"), status.with_added_extension("done"));
        match std::fs::rename(&ready, &done) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && !done.exists() => std::fs::write(&done, "")?,
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of two members that were standbys when a timeline ended each has its own rest behind that end.
    #[test]
    fn the_segment_in_which_a_timeline_ended_is_not_archived_again() {
        let dir = tempfile::tempdir().unwrap();
        let status = dir.path().join("pg_wal/archive_status");
        std::fs::create_dir_all(&status).unwrap();
        let history = "1\t0/5000098\tno recovery target specified\n2\t1/0\tno recovery target specified\n";
        std::fs::write(dir.path().join("pg_wal/00000003.history"), history).unwrap();
        let files = [
            "000000010000000000000004",
            "000000010000000000000005",
            "000000010000000000000006",
            "0000000200000000000000FF",
            "000000020000000100000000",
            "000000030000000100000000",
            "000000090000000000000001",
            "00000002.history",
            "00000009.history",
        ];
        for file in files {
            std::fs::write(dir.path().join("pg_wal").join(file), "").unwrap();
            std::fs::write(status.join(file).with_added_extension("done"), "").unwrap();
        }
        // Without a mark, and with the wrong one.
        std::fs::remove_file(status.join("000000010000000000000005.done")).unwrap();
        std::fs::rename(status.join("000000010000000000000006.done"), status.join("000000010000000000000006.ready"))
            .unwrap();
        // Recycled meanwhile.
        std::fs::write(status.join("000000010000000000000003.done"), "").unwrap();
        assert_eq!(archive_again(dir.path(), Timeline(3), SegmentSize::USUAL).unwrap(), 3);
        let ready = |file: &&str| status.join(file).with_added_extension("ready").exists();
        let again: Vec<_> = files.iter().copied().filter(|file| ready(file)).collect();
        assert_eq!(again, ["000000010000000000000004", "0000000200000000000000FF", "00000002.history"]);
        for left_out in ["000000010000000000000005", "000000010000000000000006", "000000020000000100000000"] {
            assert!(status.join(left_out).with_added_extension("done").exists(), "{left_out}");
        }
    }
}
