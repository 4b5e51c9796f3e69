//! The state of the copy and the results of restore tests, in `restore/` of the state directory.
//!
//! The command line, the worker and the agent are separate processes that share these files.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use jiff::Timestamp;
use pgha_core::config::Config;
use pgha_core::restore::{CopyId, CopyState, Phase, Progress, TestResult};
use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::wire::rest::RestorePoint;
use pgha_host::files;
use pgha_postgres::system::file::{at, read_json};
use pgha_postgres::system::wait::Wait;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const RECORD: &str = "copy.json";
const PROGRESS: &str = "progress.json";
const LAST_TEST: &str = "last-test.json";
const TESTS: &str = "tests.json";
const DECLINED: &str = "test-declined.json";

/// Locked during a restore test.
const TEST_LOCK: &str = "test.lock";

/// Locked by the process that works on the copy.
const WORKER_LOCK: &str = "worker.lock";

/// Locked while the record is changed.
const RECORD_LOCK: &str = "copy.lock";

/// What is stored about the copy.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) state: CopyState,
    /// Made on the primary after the request. The archive will have all WAL up to it.
    pub(super) point: Option<RestorePoint>,
    /// The copy has reached the end of the WAL, and no record after the target stopped it.
    pub(super) is_at_end: bool,
    /// Its recovery was ended to release locks, so it is only for reading.
    #[serde(default)]
    pub(super) has_left_recovery: bool,
    /// Replay stops before this record instead of at the target, because no rollback would undo it.
    #[serde(default)]
    pub(super) stop_before: Option<Lsn>,
    /// The requested database has turned out not to be the backup's of that name.
    #[serde(default)]
    pub(super) needs_all_databases: bool,
}

fn path(config: &Config, name: &str) -> PathBuf {
    config.state_dir.join("restore").join(name)
}

fn load<T: DeserializeOwned>(config: &Config, name: &str) -> io::Result<Option<T>> {
    let path = path(config, name);
    read_json(&path).map_err(at(&path))
}

fn save(config: &Config, name: &str, value: &impl Serialize) -> anyhow::Result<()> {
    let path = path(config, name);
    fs::create_dir_all(config.state_dir.join("restore"))
        .and_then(|()| files::replace(&path, &serde_json::to_vec(value)?))
        .with_context(|| format!("cannot write {}", path.display()))
}

fn lock_file(config: &Config, name: &str) -> anyhow::Result<File> {
    let path = path(config, name);
    fs::create_dir_all(config.state_dir.join("restore"))
        .and_then(|()| File::options().create(true).append(true).open(&path))
        .with_context(|| format!("cannot open {}", path.display()))
}

fn is_locked(config: &Config, name: &str) -> bool {
    File::open(path(config, name)).is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

pub(super) fn record(config: &Config) -> io::Result<Option<Record>> {
    load(config, RECORD)
}

/// The state of the copy, with its current progress.
pub fn read(config: &Config) -> io::Result<Option<CopyState>> {
    let Some(Record { mut state, .. }) = record(config)? else { return Ok(None) };
    if let (Phase::Restoring | Phase::Replaying, Ok(Some(progress))) = (state.phase, load(config, PROGRESS)) {
        state.progress = progress;
    }
    state.is_running = is_locked(config, WORKER_LOCK);
    Ok(Some(state))
}

/// Whether the member's data directory has become the copy, or is about to.
pub fn is_in_place(config: &Config) -> bool {
    record(config).ok().flatten().is_some_and(|it| it.state.plan.request.in_place && it.state.phase != Phase::Installed)
}

/// Whether this copy has been promoted on this timeline.
pub fn is_promoted(config: &Config, id: &CopyId, timeline: Timeline) -> bool {
    record(config).ok().flatten().is_some_and(|Record { state, .. }| {
        let is_past = matches!(state.phase, Phase::Promoted | Phase::Installing | Phase::Installed);
        state.id == *id && is_past && state.timeline == Some(timeline)
    })
}

/// Starts the record of a new copy.
pub(super) fn create(config: &Config, record: &Record) -> anyhow::Result<()> {
    files::remove(&path(config, PROGRESS))?;
    save(config, RECORD, record)
}

/// Changes the record of this copy if it is in one of these phases, and returns the result.
pub(super) fn update(
    config: &Config,
    id: &CopyId,
    phases: &[Phase],
    change: impl FnOnce(&mut Record),
) -> anyhow::Result<Record> {
    let lock = lock_file(config, RECORD_LOCK)?;
    lock.lock()?;
    let record = record(config)?.filter(|record| record.state.id == *id);
    let mut record = record.with_context(|| format!("{} has no restored copy {id}", config.name))?;
    if let Some(failure) = record.state.failure.as_ref().filter(|_| !phases.contains(&Phase::Failed)) {
        return Err(failure.clone().into());
    }
    let phase = record.state.phase;
    ensure!(phases.contains(&phase), "the restored copy on {} is {}", config.name, format!("{phase:?}").to_lowercase());
    change(&mut record);
    save(config, RECORD, &record)?;
    Ok(record)
}

pub(super) fn forget(config: &Config) -> io::Result<()> {
    files::remove(&path(config, RECORD))
}

/// Not synced, because that would wait for the restore's own writes.
pub(super) fn report(config: &Config, progress: &Progress) {
    let (path, new) = (path(config, PROGRESS), path(config, PROGRESS).with_added_extension("new"));
    let written = serde_json::to_vec(progress).map_err(io::Error::from).and_then(|bytes| fs::write(&new, bytes));
    if let Err(error) = written.and_then(|()| fs::rename(&new, path)) {
        tracing::debug!(%error, "cannot record the progress");
    }
}

/// The right to work on the copy's files, until the result is dropped. `None` if another process keeps it.
pub(super) async fn claim(config: &Config, patience: Duration) -> anyhow::Result<Option<File>> {
    let (lock, wait) = (lock_file(config, WORKER_LOCK)?, Wait::up_to(patience, Duration::from_millis(20)));
    loop {
        match lock.try_lock() {
            Ok(()) => return Ok(Some(lock)),
            Err(TryLockError::WouldBlock) if wait.again().await => {}
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error.into()),
        }
    }
}

/// The last restore test on this member.
pub(super) fn last_test(config: &Config) -> Option<TestResult> {
    load(config, LAST_TEST).ok().flatten()
}

pub(super) fn save_test(config: &Config, result: &TestResult) -> anyhow::Result<()> {
    save(config, TESTS, &TestResult::per_repository(tests(config).into_iter().chain([result.clone()])))?;
    save(config, LAST_TEST, result)
}

/// This member's last test of each repository. Earlier releases have stored only the very last one.
pub fn tests(config: &Config) -> Vec<TestResult> {
    let stored = load::<Vec<TestResult>>(config, TESTS).ok().flatten().unwrap_or_default();
    TestResult::per_repository(stored.into_iter().chain(last_test(config)))
}

/// Makes [`is_testing`] true until the result is dropped.
pub(super) fn begin_test(config: &Config) -> anyhow::Result<File> {
    let lock = lock_file(config, TEST_LOCK)?;
    lock.lock()?;
    Ok(lock)
}

pub fn is_testing(config: &Config) -> bool {
    is_locked(config, TEST_LOCK)
}

/// Leaves the scheduled test to the next member.
pub(super) fn decline_test(config: &Config) -> anyhow::Result<()> {
    save(config, DECLINED, &Timestamp::now())
}

pub fn test_declined(config: &Config) -> Option<Timestamp> {
    load(config, DECLINED).ok().flatten()
}
