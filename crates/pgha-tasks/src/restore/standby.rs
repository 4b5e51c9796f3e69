//! Clones a member from the repository instead of from the primary.
//!
//! The member may have confirmed commits, and must not vote or lead without them. So the copy first replays the archive up to a
//! restore point that the primary makes after the member has stopped. Only then does it replace the member's data.
//!
//! It uses the directory of an operator's copy, but has no record. A later attempt reuses the files of an interrupted one.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use pgha_core::config::Config;
use pgha_core::restore::{Purpose, Request, Target};
use pgha_host::files;
use pgha_postgres::process::scratch;

use super::{backup, cluster, install, layout, planning, removal, replay, server, store};

/// The costs of a restore, as the bytes of data on which it saves as much time: its planning and its recovery, each file, and
/// each byte of WAL.
const FIXED_COST: u64 = 4 << 30;
const FILE_COST: u64 = 128 << 10;
const WAL_COST: u64 = 8;

/// The size of the primary's data, without WAL.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct Shape {
    /// Size of the primary's data.
    #[arg(long)]
    pub bytes: u64,
    /// Number of its files.
    #[arg(long)]
    pub files: u64,
}

impl Shape {
    /// Whether a restore that replays this much WAL beats `pg_basebackup`. pgBackRest moves compressed data in several
    /// processes, but syncs each file.
    pub fn restores_faster(self, wal_bytes: u64) -> bool {
        let costs = [FIXED_COST, self.files.saturating_mul(FILE_COST), wal_bytes.saturating_mul(WAL_COST)];
        self.bytes > costs.into_iter().fold(0, u64::saturating_add)
    }
}

/// Leaves a stopped standby where `pg_basebackup` would have put it. The member's PostgreSQL must be stopped.
pub(super) async fn create(config: &Config, shape: Shape) -> anyhow::Result<()> {
    let _claim = store::claim(config, Duration::ZERO).await?.context("another restore is running on this member")?;
    if let Some(state) = store::read(config)? {
        ensure!(!planning::is_in_use(&state) && !layout::root(config).exists(), planning::busy(config, &state));
        store::forget(config)?;
    }
    let plan = planning::plan(config, &Request::to(Target::Latest)).await?;
    let point = cluster::restore_point(config).await?;
    let (label, end) = (plan.route.backup.label.clone(), point.lsn);
    let reaches_point = plan.reaches_primary() && point.timeline == Some(plan.route.timeline);
    ensure!(reaches_point, "the archive does not reach the primary's timeline");
    ensure!(!plan.route.backup.has_page_errors, "the backup {label} has pages with wrong checksums");
    ensure!(
        shape.restores_faster(end.ahead_of(plan.route.backup.start_lsn)),
        "too much WAL follows the backup {label}"
    );

    // It makes the agent look for leftovers if this process is killed.
    let new = config.postgres.data_dir.with_added_extension("new");
    fs::create_dir_all(&new)?;
    let record = planning::new_record(config, plan, Purpose::Restore, Some(point));
    server::kill(config).await?;
    files::remove(&layout::root(config).join(server::CLOSED))?;
    backup::restore(config, &record.state, None).await?;
    let reached = Box::pin(replay::replay(config, &record)).await?.lsn;
    ensure!(reached >= end, "the recovery has ended at {reached}, before the primary's {end}");
    server::stop(config).await?;
    move_to(config, &new).with_context(|| format!("cannot move the restored data to {}", new.display()))
}

fn move_to(config: &Config, new: &Path) -> std::io::Result<()> {
    scratch::lock_tablespaces(&layout::data(config), false)?;
    install::rename_tablespaces(config)?;
    fs::rename(layout::data(config), new)?;
    files::remove(&layout::root(config))
}

/// Removes the files and processes of an attempt that has failed or was killed.
pub async fn remove_leftovers(config: &Config) -> anyhow::Result<()> {
    if layout::root(config).exists()
        && let Some(_claim) = store::claim(config, Duration::ZERO).await?
        && store::record(config)?.is_none()
    {
        removal::delete_files(config).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_files_with_a_recent_backup_are_restored() {
        let restores =
            |gigabytes: u64, files, wal: u64| Shape { bytes: gigabytes << 30, files }.restores_faster(wal << 30);
        assert!(restores(20, 1000, 1) && restores(2000, 300_000, 100));
        assert!(!restores(2, 1000, 0), "a small database");
        assert!(!restores(20, 300_000, 0), "many small files");
        assert!(!restores(20, 1000, 5), "an old backup");
    }
}
