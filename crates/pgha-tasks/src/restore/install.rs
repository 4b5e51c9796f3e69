//! Makes the promoted copy the member's data directory. It only renames, because clients cannot write meanwhile.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::Path;

use anyhow::Context as _;
use jiff::Timestamp;
use pgha_core::config::Config;
use pgha_core::restore::{CopyId, HistoryFile, Phase, RestoreMark};
use pgha_core::types::lsn::Timeline;
use pgha_host::files;
use pgha_postgres::datadir::external::{self, tablespaces};
use pgha_postgres::datadir::{own_files, timeline_reservation};
use pgha_postgres::process::scratch;

use super::promotion::{history_path, read_history};
use super::{layout, store};

/// `replaced` is the cluster's timeline until now. The member's PostgreSQL must be stopped; its data moves to where a
/// clone leaves it. It can be repeated after a crash at any point, and after success.
pub fn install(config: &Config, id: &CopyId, replaced: Timeline) -> anyhow::Result<()> {
    if store::read(config)?.is_some_and(|state| state.id == *id && state.phase == Phase::Installed) {
        return Ok(());
    }
    let phases = [Phase::Promoted, Phase::Installing];
    let state = store::update(config, id, &phases, |it| it.state.phase = Phase::Installing)?.state;
    let (copy, own) = (layout::data(config), &config.postgres.data_dir);
    if copy.exists() {
        let timeline = state.timeline.context("the promoted copy has no timeline")?;
        mark_history(&copy, timeline, replaced)?;
        replace(config, state.plan.request.in_place)
            .with_context(|| format!("cannot replace {} with {}", own.display(), copy.display()))?;
    }
    own_files::put_back(own)?;
    files::remove(&layout::root(config))?;
    store::update(config, id, &phases, |it| it.state.phase = Phase::Installed)?;
    Ok(())
}

/// Records the restore in the history file, and queues that for archiving. Only IDs above `replaced` get placeholders
/// in the archive, because pgBackRest would overwrite the history of an abandoned timeline.
fn mark_history(copy: &Path, timeline: Timeline, replaced: Timeline) -> anyhow::Result<()> {
    let mark = Some(RestoreMark { timeline, replaced, at: Timestamp::now() });
    let history = HistoryFile { mark, ..read_history(copy, timeline)? };
    files::replace(&history_path(copy, timeline), history.to_string().as_bytes())?;
    timeline_reservation::archive(copy, replaced, timeline)?;
    // A canceled attempt has promoted the copy before, and `latest` would stop at the missing file of that timeline.
    let earlier = history.history.0.iter().map(|switch| switch.parent).filter(|parent| *parent > replaced);
    for Timeline(id) in earlier.chain([timeline]) {
        files::replace(&copy.join(format!("pg_wal/archive_status/{id:08X}.history.ready")), b"")?;
    }
    Ok(())
}

fn replace(config: &Config, in_place: bool) -> anyhow::Result<()> {
    let (copy, own) = (layout::data(config), &config.postgres.data_dir);
    let old = own.with_added_extension("old");
    scratch::lock_tablespaces(&layout::data(config), false)?;
    own_files::drop_sources(&copy, own)?;
    if own.exists() {
        external::remove(&old, &[own, &copy], config.postgres.version)?;
        own_files::set_aside(own)?;
        fs::rename(own, &old)?;
        files::sync_parent(own)?;
    }
    if !in_place {
        rename_tablespaces(config)?;
        tablespaces::swap(&copy, &old, config.postgres.version)?;
    }
    fs::rename(&copy, own)?;
    Ok(files::sync_parent(own).and_then(|()| files::sync_parent(&copy))?)
}

/// Moves the copy's tablespaces to where a clone has them.
pub(super) fn rename_tablespaces(config: &Config) -> io::Result<()> {
    let links = scratch::tablespace_links(&layout::data(config));
    for (link, directory) in links.into_iter().filter(|(_, directory)| directory.ends_with(layout::IN_TABLESPACE)) {
        let (new, next_link) = (directory.with_file_name(tablespaces::NEW), layout::root(config).join("link"));
        if directory.exists() {
            files::remove(&new)?;
            fs::rename(&directory, &new)?;
            files::sync_parent(&new)?;
        }
        files::remove(&next_link)?;
        symlink(&new, &next_link)?;
        fs::rename(&next_link, &link)?;
        files::sync_parent(&link)?;
    }
    Ok(())
}
