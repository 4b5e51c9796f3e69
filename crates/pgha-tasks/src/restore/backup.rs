//! Restores the backup's files with `pgbackrest restore`. Tablespaces and the WAL directory go next to the member's.

use std::fs;
use std::num::NonZero;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::Context as _;
use pgha_core::config::Config;
use pgha_core::pgbackrest::{LogLine, Tablespace};
use pgha_core::restore::{Cause, CopyState, Progress, Purpose, Refusal, Route};
use pgha_core::types::lsn::{Lsn, Segment, SegmentSize};
use pgha_host::files;
use pgha_postgres::archive::info::{DETAILED_LOG, Pgbackrest};
use pgha_postgres::datadir::auto_conf;
use pgha_postgres::datadir::{external, own_files};
use pgha_postgres::process::scratch;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::partial::Partial;
use super::{layout, removal, store};

/// pgBackRest's exit statuses for a wrong checksum, bad compression, a missing file and bad encryption.
const DAMAGED: [i32; 4] = [26, 29, 55, 95];

/// The progress once the backup is restored.
pub(super) fn restored(route: &Route) -> Progress {
    let bytes = route.backup.database_bytes;
    Progress { restored_bytes: bytes, backup_bytes: bytes, replayed_bytes: 0, wal_bytes: route.wal_bytes }
}

/// Turns the stopped member's data directory into the copy, unless that is done.
pub(super) fn take_member_data(config: &Config) -> anyhow::Result<()> {
    let (own, copy) = (&config.postgres.data_dir, layout::data(config));
    if own.exists() && !copy.exists() {
        layout::create_root(config)?;
        own_files::set_aside(own)?;
        fs::rename(own, &copy).with_context(|| format!("cannot move {} to {}", own.display(), copy.display()))?;
        files::sync_parent(&copy).and_then(|()| files::sync_parent(own))?;
    }
    Ok(())
}

/// Links the member's segments from `archived` on into a directory that a restore in place leaves alone, and returns it
/// if there were any. They may be the only copy of acknowledged commits.
pub(super) fn keep_unarchived_wal(config: &Config, archived: Lsn) -> anyhow::Result<Option<PathBuf>> {
    let (own, mut kept) = (&config.postgres.data_dir, None);
    let wal = own.join("pg_wal");
    let directory = fs::read_link(&wal).unwrap_or_else(|_| own.clone()).with_added_extension("unarchived");
    for entry in fs::read_dir(&wal).into_iter().flatten() {
        let entry = entry?;
        let Some(segment) = entry.file_name().to_str().and_then(Segment::parse) else { continue };
        let Some(size) = SegmentSize::of_bytes(entry.metadata()?.len()) else { continue };
        // A recycled file still has its old position in the first page header (`xlp_pageaddr`).
        let mut address = [0; 8];
        fs::File::open(entry.path())?.read_exact_at(&mut address, 8)?;
        let start = Lsn(u64::from_ne_bytes(address));
        if start >= archived && segment.covers(start, size) {
            let link = directory.join(entry.file_name());
            fs::create_dir_all(&directory)?;
            files::remove(&link)?;
            fs::hard_link(entry.path(), &link).with_context(|| format!("cannot create {}", link.display()))?;
            files::sync_parent(&link).and_then(|()| files::sync_parent(&directory))?;
            kept = Some(directory.clone());
        }
    }
    Ok(kept)
}

/// Files that an interrupted run has restored are kept.
pub(super) async fn restore(config: &Config, state: &CopyState, partial: Option<&Partial>) -> anyhow::Result<()> {
    let (pgbackrest, data) = (Pgbackrest::of(config)?, layout::data(config));
    let (backup, in_place) = (&state.plan.route.backup, state.plan.request.in_place);
    let set = [format!("--repo={}", backup.repository), format!("--set={}", backup.label)];
    let tablespaces = pgbackrest.info(&[&set[0], &set[1]]).await?.into_tablespaces();
    if in_place {
        take_member_data(config)?;
        remove_later_tablespaces(&data, &tablespaces)?;
    }
    let is_delta = ["PG_VERSION", "backup.manifest"].iter().any(|name| data.join(name).exists());
    if !is_delta {
        removal::delete_files(config).await?;
    }
    layout::create_root(config)?;
    scratch::lock_tablespaces(&layout::data(config), false)?;
    files::remove(&data.join("postmaster.pid"))?;

    let mut command = pgbackrest.command();
    command.args(&set).arg(format!("--pg1-path={}", data.display())).arg(if is_delta {
        "--delta"
    } else {
        "--no-delta"
    });
    for Tablespace { oid, destination } in tablespaces.iter().filter(|_| !in_place) {
        command.arg(format!("--tablespace-map={oid}={}", destination.join(layout::IN_TABLESPACE).display()));
    }
    command.args(partial.map(|it| format!("--db-include={}", it.included)));
    let fresh = || external::wal::fresh(config.postgres.wal_dir.as_deref(), &[&config.postgres.data_dir]);
    let wal = fs::read_link(data.join("pg_wal")).ok().or_else(fresh);
    command.args(wal.map(|wal| format!("--link-map=pg_wal={}", wal.display())));
    let processes = match state.purpose {
        Purpose::Restore => std::thread::available_parallelism().map_or(2, NonZero::get).clamp(2, 8),
        Purpose::Test => 1,
    };
    command.arg(format!("--process-max={processes}")).arg("--type=standby");
    command.args(pgbackrest.despite_page_errors("restore").await?);
    // Otherwise newer versions check the backup against the highest timeline in the archive, which may be another branch.
    command.arg("--target-timeline=current");
    command.args(DETAILED_LOG).arg("restore");
    // The working directory is how `server::kill` finds its processes.
    command.current_dir(layout::root(config));
    let mut child = command.stdout(Stdio::piped()).spawn().context("cannot run pgbackrest")?;

    let mut lines = BufReader::new(child.stdout.take().context("pgbackrest has no output")?).split(b'\n');
    let (mut progress, mut error) = (Progress { restored_bytes: 0, ..restored(&state.plan.route) }, None);
    while let Some(line) = lines.next_segment().await? {
        let line = String::from_utf8_lossy(&line);
        let line = LogLine::parse(&line);
        let bytes = if let LogLine::Copied(permille) = line { backup.database_bytes / 1000 * permille } else { 0 };
        if bytes > progress.restored_bytes {
            progress.restored_bytes = bytes;
            store::report(config, &progress);
        }
        error = error.or_else(|| line.error().map(str::to_owned));
    }
    let status = child.wait().await?;
    if !status.success() {
        return Err(failure(config, state, status.code(), &error.unwrap_or_else(|| status.to_string())).into());
    }
    // It has pgBackRest's recovery settings, and `ALTER SYSTEM` values that would override the copy's.
    Ok(files::replace(&data.join(auto_conf::FILE), b"")?)
}

/// A delta restore leaves the contents of a tablespace that the backup lacks, and replay would build on them.
fn remove_later_tablespaces(data: &Path, in_backup: &[Tablespace]) -> anyhow::Result<()> {
    for (link, directory) in scratch::tablespace_links(data) {
        if in_backup.iter().all(|tablespace| !link.ends_with(tablespace.oid.to_string())) {
            let version = format!("PG_{}_", fs::read_to_string(data.join("PG_VERSION"))?.trim());
            for entry in fs::read_dir(&directory)?.flatten() {
                if entry.file_name().to_string_lossy().starts_with(&version) {
                    files::remove(&entry.path())?;
                }
            }
            files::remove(&link)?;
        }
    }
    Ok(())
}

fn failure(config: &Config, state: &CopyState, status: Option<i32>, error: &str) -> Refusal {
    let (name, backup) = (&config.name, &state.plan.route.backup);
    let backup = format!("the backup {} in repo{}", backup.label, backup.repository);
    if error.contains("No space left on device") {
        Refusal::new(Cause::NoRoom, format!("a disk of {name} filled up while {backup} was restored: {error}"))
    } else if status.is_some_and(|status| DAMAGED.contains(&status)) {
        Refusal::new(Cause::DamagedBackup, format!("{backup} is damaged: {error}"))
    } else {
        Refusal::new(Cause::Failed, format!("pgbackrest cannot restore {backup} on {name}: {error}"))
    }
}
