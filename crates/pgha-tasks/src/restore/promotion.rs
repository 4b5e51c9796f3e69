//! Promotes the copy on a timeline that the cluster has reserved, and shuts it down. No client or archive sees it.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use pgha_core::config::Config;
use pgha_core::observation::{Control, ControlState};
use pgha_core::restore::{CopyId, HistoryFile, Phase};
use pgha_core::types::lsn::{Timeline, TimelineHistory};
use pgha_host::files;
use pgha_postgres::datadir::{control, timeline_reservation};

use super::layout;
use super::server::{self, ANSWER};
use super::store::{self, Record};

pub(super) fn history_path(data_dir: &Path, timeline: Timeline) -> PathBuf {
    data_dir.join(format!("pg_wal/{:08X}.history", timeline.0))
}

pub(super) fn read_history(data_dir: &Path, timeline: Timeline) -> anyhow::Result<HistoryFile> {
    let path = history_path(data_dir, timeline);
    Ok(HistoryFile::parse(&fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?)?)
}

/// Returns the history of `timeline`. It can be repeated after a crash at any point, and with a higher timeline.
pub async fn promote(config: &Config, id: &CopyId, timeline: Timeline) -> anyhow::Result<TimelineHistory> {
    let data = layout::data(config);
    let phases = [Phase::Ready, Phase::Promoting, Phase::Promoted];
    let stored = store::record(config)?;
    stored.iter().try_for_each(|record| record.state.plan.route.require_current_version())?;
    let is_partial = stored.as_ref().is_some_and(|record| record.state.plan.request.database.is_some());
    ensure!(!is_partial, "the copy is for one database, and may lack the others; remove it, and restore again");
    let is_only_readable = stored.is_some_and(|record| record.has_left_recovery);
    ensure!(!is_only_readable, "the copy has left recovery to release locks; restore it again");
    let record = store::update(config, id, &phases, |it| it.state.phase = Phase::Promoting)?;
    let followed = record.state.plan.route.timeline;
    ensure!(followed < timeline, "the copy cannot be promoted on timeline {timeline}: it follows timeline {followed}");

    // The control file shows a higher timeline once the end of recovery is in the WAL.
    let own = read_control(config).await?.timeline.max(followed);
    if own > followed {
        shut_down(config, &record, own).await?;
    }
    if own < timeline {
        leave_recovery(config, &record, own, timeline).await?;
        shut_down(config, &record, timeline).await?;
    }
    let reached = read_control(config).await?.timeline;
    ensure!(reached == timeline, "the copy is on timeline {reached} instead of {timeline}");
    let history = read_history(&data, timeline)?.history;
    store::update(config, id, &phases, |it| (it.state.phase, it.state.timeline) = (Phase::Promoted, Some(timeline)))?;
    Ok(history)
}

async fn read_control(config: &Config) -> anyhow::Result<Control> {
    Ok(control::read(&config.postgres.bin_dir, &layout::data(config), ANSWER).await?.0)
}

async fn leave_recovery(config: &Config, record: &Record, own: Timeline, timeline: Timeline) -> anyhow::Result<()> {
    let data = layout::data(config);
    // PostgreSQL refuses to end recovery before a configured target.
    let has_target = own == record.state.plan.route.timeline && !record.is_at_end;
    let is_paused = has_target && server::is_running(config) && server::is_open(config);
    if !is_paused {
        server::stop(config).await?;
        server::kill(config).await?;
        // An interrupted promotion may have got this far. Without the signal file, replay would pass the target.
        files::remove(&history_path(&data, timeline))?;
        files::replace(&data.join("standby.signal"), b"")?;
        server::await_open(config, &mut server::start(config, record, own, has_target).await?).await?;
    }
    timeline_reservation::take(&data, own, timeline).context("cannot reserve timeline IDs in the copy")?;
    server::promote(config).await
}

/// Leaves a promoted copy shut down cleanly, with a history that `pg_rewind` can use.
async fn shut_down(config: &Config, record: &Record, timeline: Timeline) -> anyhow::Result<()> {
    let data = layout::data(config);
    server::stop(config).await?;
    if read_control(config).await?.state != ControlState::ShutDown {
        server::kill(config).await?;
        files::remove(&data.join("standby.signal"))?;
        server::await_open(config, &mut server::start(config, record, timeline, false).await?).await?;
        server::stop(config).await?;
        ensure!(read_control(config).await?.state == ControlState::ShutDown, server::why_stopped(config));
    }
    let history = read_history(&data, timeline)?.without_unreached();
    Ok(files::replace(&history_path(&data, timeline), history.to_string().as_bytes())?)
}
