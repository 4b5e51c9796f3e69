//! `pgha-agent backup check`: whether each repository has the files of its newest backup, and all WAL since its start.
//!
//! If not, it leaves a marker that the primary's agent reports. A new backup starts at the second run that finds the same gap:
//! WAL can arrive out of order, and the installer starts the first backup itself. After the site's promotion, it starts at once.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use nix::sys::statvfs::statvfs;
use pgha_core::pgbackrest::{Entry, Stanza};
use pgha_core::restore::BackupKind;
use pgha_core::types::lsn::Timeline;
use pgha_host::files;
use pgha_postgres::archive::backup_lock::BACKUP_LOCK;
use pgha_postgres::archive::info::Pgbackrest;
use pgha_postgres::archive::listing;
use pgha_postgres::archive::marker::Marker;
use pgha_postgres::archive::s3::owner;

use super::report::{Failures, Progress, log, log_failure};
use super::settings::{Repository, Settings};
use super::take::take;
use super::{site, state};

/// Parallel archiving leaves a gap for a moment whenever a segment overtakes another.
const REORDERING: Duration = Duration::from_secs(5);

/// A backup that fails, or does not close the gap, must not cause one backup after another.
const BETWEEN_BACKUPS: Duration = Duration::from_hours(1);

/// The same after the site's promotion, when nothing since then can be restored.
const BETWEEN_FIRST_BACKUPS: Duration = Duration::from_mins(5);

/// What a repository lacks for a restore, and the backup that makes up for it.
struct Gap {
    text: String,
    marker: Option<Marker>,
    remedy: BackupKind,
}

pub(super) async fn run(settings: &Settings, state_dir: &Path) -> anyhow::Result<()> {
    let mut failures = Failures::default();
    for repository in &settings.repositories {
        let state_dir = if repository.directory.is_some() { state_dir.to_owned() } else { state_dir.join("s3") };
        failures.record(repository.number, Box::pin(check(settings, repository, &state_dir)).await);
    }
    failures.into_result()
}

async fn check(settings: &Settings, repository: &Repository, state_dir: &Path) -> anyhow::Result<()> {
    let (pgbackrest, number) = (settings.pgbackrest(), repository.number);
    let (gap_file, answered) = (state_dir.join("gap"), state_dir.join("answered"));
    let previous = fs::read_to_string(&gap_file).ok();
    let stanza = settings.info(number).await?;
    owner::ensure_no_takeover(pgbackrest, number).await?;
    if let Some(timeline) = site::awaits_full_backup(settings, number).await {
        return Box::pin(after_promotion(settings, repository, &stanza, timeline, state_dir)).await;
    }
    let gap = find_gap(pgbackrest, &stanza, number, previous.is_none()).await?;
    let marker = gap.as_ref().and_then(|gap| gap.marker.as_ref());
    log_failure("update the markers", mark(pgbackrest, number, marker).await);
    log_failure("report the free space", mark_space(settings, repository, &stanza).await);
    let unwritable = || format!("cannot write to {}", state_dir.display());
    let Some(Gap { text, remedy, .. }) = gap else {
        return files::remove(&gap_file).and_then(|()| files::remove(&answered)).with_context(unwritable);
    };
    if previous.is_none_or(|previous| previous.trim_end() != text) {
        log(format_args!("repo{number}: {text}; checking again at the next run"));
        return fs::create_dir_all(state_dir)
            .and_then(|()| fs::write(&gap_file, format!("{text}\n")))
            .with_context(unwritable);
    }
    if is_running(settings, &stanza)? {
        log(format_args!("repo{number}: {text}; a backup is running"));
    } else if state::age(&answered).is_some_and(|age| age < BETWEEN_BACKUPS) {
        log(format_args!("repo{number}: {text}, although a backup was started for that within the last hour"));
    } else {
        log(format_args!("repo{number}: {text}: starting a {} backup", remedy.as_str()));
        state::touch(&answered)?;
        take(settings, repository, remedy, &Progress::default()).await?;
        mark(pgbackrest, number, None).await?;
    }
    Ok(())
}

/// From pgBackRest 2.53 on, its own lock shows no backup into another repository, which this one's may follow.
fn is_running(settings: &Settings, stanza: &Stanza) -> anyhow::Result<bool> {
    Ok(stanza.is_backing_up() || state::try_lock(&settings.run_dir.join(BACKUP_LOCK))?.is_none())
}

/// The gap from the time in which the site followed is expected, so it gets no marker.
async fn after_promotion(
    settings: &Settings,
    repository: &Repository,
    stanza: &Stanza,
    timeline: Timeline,
    state_dir: &Path,
) -> anyhow::Result<()> {
    let (number, attempt) = (repository.number, state_dir.join("promotion"));
    let text = format!("repo{number}: there is no full backup since the site's promotion to timeline {timeline}");
    let was_tried = fs::read_to_string(&attempt).is_ok_and(|tried| tried == text)
        && state::age(&attempt).is_some_and(|age| age < BETWEEN_FIRST_BACKUPS);
    if was_tried || is_running(settings, stanza)? {
        log(format_args!("{text}; checking again at the next run"));
        return Ok(());
    }
    log(format_args!("{text}: starting one"));
    fs::create_dir_all(state_dir)
        .and_then(|()| fs::write(&attempt, &text))
        .with_context(|| format!("cannot write to {}", state_dir.display()))?;
    // A stanza that has existed is not recreated, because its disk may not be mounted.
    let existed = state_dir.join("stanza");
    if stanza.system_ids().is_empty() && !existed.exists() {
        settings.pgbackrest().output(&["stanza-create"]).await?;
    }
    state::touch(&existed)?;
    take(settings, repository, BackupKind::Full, &Progress::default()).await?;
    mark(settings.pgbackrest(), number, None).await
}

async fn find_gap(
    pgbackrest: Pgbackrest<'_>,
    stanza: &Stanza,
    number: u32,
    was_intact: bool,
) -> anyhow::Result<Option<Gap>> {
    let Some(newest) = stanza.backups(number).last() else {
        return Ok(Some(Gap { text: "there is no backup".to_owned(), marker: None, remedy: BackupKind::Full }));
    };
    let lacks = |missing: String, remedy| Gap {
        text: format!("the backup {} lacks {missing}", newest.label),
        marker: Some(Marker::Unrestorable { label: newest.label.clone(), missing }),
        remedy,
    };
    if let Some(missing) = missing_files(pgbackrest, stanza, number, newest).await? {
        return Ok(Some(lacks(missing, BackupKind::Full)));
    }
    let missing = listing::missing_wal(pgbackrest, stanza, number, newest).await?;
    if missing.is_some() && was_intact {
        tokio::time::sleep(REORDERING).await;
        if listing::missing_wal(pgbackrest, stanza, number, newest).await? != missing {
            return Ok(None);
        }
    }
    Ok(missing.map(|missing| lacks(missing, BackupKind::Diff)))
}

/// What is missing of a backup, or of one that it refers to.
async fn missing_files(
    pgbackrest: Pgbackrest<'_>,
    stanza: &Stanza,
    number: u32,
    backup: &Entry,
) -> anyhow::Result<Option<String>> {
    for label in std::iter::once(&backup.label).chain(backup.reference.iter().flatten()) {
        let files = pgbackrest.list_tree(number, &format!("backup/{}/{label}", pgbackrest.stanza)).await?;
        let has = |name: &str| files.get(name).is_some_and(|file| file.size > 0);
        let has_manifest = has("backup.manifest") || has("backup.manifest.copy");
        let Some(entry) = stanza.all_backups(number).find(|entry| entry.label == *label).filter(|_| has_manifest)
        else {
            return Ok(Some(format!("manifest-of-{label}")));
        };
        let found: u64 = files.iter().filter(|(path, _)| path.contains('/')).map(|(_, file)| file.size).sum();
        if found < entry.info.repository.delta {
            return Ok(Some(format!("files-of-{label}")));
        }
    }
    Ok(None)
}

/// Not during a backup, whose rate would not last.
async fn mark_space(settings: &Settings, repository: &Repository, stanza: &Stanza) -> anyhow::Result<()> {
    let Some(directory) = repository.directory.as_deref().filter(|_| !stanza.is_backing_up()) else { return Ok(()) };
    let disk = statvfs(directory)?;
    let (used, available) = (disk.blocks().saturating_sub(disk.blocks_free()), disk.blocks_available());
    let wanted =
        Marker::Space { size: (used + available) * disk.fragment_size(), available: available * disk.fragment_size() };
    let existing = Marker::list(settings.pgbackrest(), repository.number).await?;
    for marker in [&wanted].into_iter().chain(existing.iter().filter(|marker| marker.is_space())) {
        marker.set(settings.pgbackrest(), repository.number, &existing, *marker == wanted).await?;
    }
    Ok(())
}

/// Makes `wanted` the only marker of an unrestorable backup.
async fn mark(pgbackrest: Pgbackrest<'_>, number: u32, wanted: Option<&Marker>) -> anyhow::Result<()> {
    let existing = Marker::list(pgbackrest, number).await?;
    for marker in wanted.into_iter().chain(&existing).filter(|marker| matches!(marker, Marker::Unrestorable { .. })) {
        marker.set(pgbackrest, number, &existing, Some(marker) == wanted).await?;
    }
    Ok(())
}
