//! `pgha-agent restore run`: builds the requested copy, and keeps it readable. After a kill it resumes.

use std::time::Duration;

use anyhow::bail;
use jiff::SignedDuration;
use pgha_core::config::Config;
use pgha_core::restore::{BackupKind, Cause, CopyId, CopyState, Phase, Plan, Progress, Purpose, Refusal, Target};
use pgha_host::files;
use pgha_postgres::archive::listing;
use pgha_postgres::system::syncfs::FileSystems;

use super::partial::Partial;
use super::store::{self, Record};
use super::{backup, inspection, layout, overshoot, programs, removal, replay, server, space};

/// The phases in which the copy belongs to the worker.
const WORKING: [Phase; 3] = [Phase::Restoring, Phase::Replaying, Phase::Ready];

/// How often the free space and the record are checked.
const WATCH: Duration = Duration::from_millis(200);

/// An error makes systemd start it again. A copy that cannot be built is no error here: its state says why.
pub(super) async fn run(config: &Config) -> anyhow::Result<()> {
    let Some(_claim) = store::claim(config, Duration::from_secs(5)).await? else {
        bail!("another process is working on the copy");
    };
    let is_wanted = |record: &Record| record.state.purpose == Purpose::Restore && WORKING.contains(&record.state.phase);
    let Some(record) = store::record(config)?.filter(is_wanted) else { return Ok(()) };
    let (id, in_place) = (record.state.id.clone(), record.state.plan.request.in_place);
    let work = async {
        build(config, record).await?;
        while server::is_running(config) {
            tokio::time::sleep(WATCH).await;
        }
        Ok(())
    };
    let outcome = watched(config, &id, in_place, work).await;
    let is_own = store::record(config)?.is_some_and(|it| it.state.id == id && WORKING.contains(&it.state.phase));
    match outcome {
        Ok(()) if is_own => bail!(server::why_stopped(config)),
        Err(error) if is_own => fail(config, &id, in_place, refusal(error)).await,
        // The agent is promoting it, or it is being removed.
        _ => Ok(()),
    }
}

/// The refusal in an error, or else its text.
pub(super) fn refusal(error: anyhow::Error) -> Refusal {
    error.downcast().unwrap_or_else(|error| Refusal::new(Cause::Failed, format!("{error:#}")))
}

async fn fail(config: &Config, id: &CopyId, in_place: bool, failure: Refusal) -> anyhow::Result<()> {
    tracing::error!("{failure}");
    if in_place { server::kill(config).await } else { removal::delete_files(config).await }?;
    store::update(config, id, &WORKING, |it| (it.state.phase, it.state.failure) = (Phase::Failed, Some(failure)))?;
    Ok(())
}

/// Runs `work` until it ends, the copy is removed, or a disk runs low. In place, no member shares the disk.
pub(super) async fn watched(
    config: &Config,
    id: &CopyId,
    in_place: bool,
    work: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let watch = async {
        loop {
            tokio::time::sleep(WATCH).await;
            let Some(Record { state, .. }) = store::record(config)?.filter(|record| record.state.id == *id) else {
                bail!(removal::removed());
            };
            let is_watched = !in_place && WORKING.contains(&state.phase);
            if let Some(refusal) = state.failure.or_else(|| is_watched.then(|| space::shortage(config)).flatten()) {
                bail!(refusal);
            }
        }
    };
    tokio::select! {
        outcome = work => outcome,
        outcome = watch => outcome,
    }
}

/// Brings the copy to [`Phase::Ready`], from other backups if the first one does not do.
pub(super) async fn build(config: &Config, mut record: Record) -> anyhow::Result<()> {
    let id = record.state.id.clone();
    loop {
        let failure = match Box::pin(attempt(config, record)).await {
            Ok(None) => return Ok(()),
            Ok(Some(earlier)) => {
                record = earlier;
                continue;
            }
            Err(error) => refusal(error),
        };
        let has_searched = matches!(failure.cause, Cause::BeforeWindow | Cause::NotFound);
        record = store::update(config, &id, &WORKING, |it| {
            let Plan { route, fallbacks, .. } = &mut it.state.plan;
            fallbacks.retain(|other| !(has_searched && route.covers(other)));
        })?;
        let has_fallback = !record.state.plan.fallbacks.is_empty();
        match failure.cause {
            Cause::DamagedBackup | Cause::BeforeWindow | Cause::NotFound if has_fallback => {}
            Cause::DamagedBackup => bail!(failure.with_nearest(after_next_full_backup(config, &record).await)),
            _ => bail!(failure),
        }
        tracing::warn!("{failure}; trying another backup");
        if !record.state.plan.request.in_place {
            removal::delete_files(config).await?;
        }
        record = store::update(config, &id, &WORKING, |Record { state, point, .. }| {
            state.plan.route = state.plan.fallbacks.remove(0);
            point.take_if(|_| state.plan.route.earlier_version.is_some());
            state.phase = Phase::Restoring;
            if failure.cause == Cause::DamagedBackup {
                state.warnings.push(format!("{failure}; another backup is used"));
            } else if matches!(state.plan.request.target, Target::Name(_)) {
                state
                    .warnings
                    .push("if several restore points have this name, an old one may have been found".to_owned());
                state.warnings.dedup();
            }
        })?;
    }
}

/// Returns the record for another attempt if replay has to stop earlier, or needs more files.
async fn attempt(config: &Config, record: Record) -> anyhow::Result<Option<Record>> {
    let (id, Plan { route, request, .. }) = (&record.state.id, &record.state.plan);
    let config = &programs::for_route(config, route)?;
    let partial = Partial::of(config, request, &route.backup).await?.filter(|_| !record.needs_all_databases);
    let mut is_at_end = record.is_at_end;
    if record.state.phase == Phase::Restoring || record.has_left_recovery || !layout::control_file(config).exists() {
        tracing::info!(backup = route.backup.label, target = %request.target, "restoring");
        store::update(config, id, &WORKING, |it| (it.state.phase, it.has_left_recovery) = (Phase::Restoring, false))?;
        store::report(config, &Progress { restored_bytes: 0, ..backup::restored(route) });
        server::kill(config).await?;
        files::remove(&layout::root(config).join(server::CLOSED))?;
        backup::restore(config, &record.state, partial.as_ref()).await?;
        is_at_end = false;
    }
    store::report(config, &backup::restored(route));
    let replaying =
        store::update(config, id, &WORKING, |it| (it.state.phase, it.is_at_end) = (Phase::Replaying, is_at_end))?;
    let again_with_all = |why: &str| {
        tracing::info!("restoring again with all databases, because {why}");
        let again = |it: &mut Record| (it.needs_all_databases, it.state.phase) = (true, Phase::Restoring);
        store::update(config, id, &WORKING, again).map(Some)
    };
    let reached = match replay::replay(config, &replaying).await {
        // `ignore_invalid_pages` would also hide damage in the requested database.
        Err(_) if partial.is_some() && server::log(config).contains("WAL contains references to invalid pages") => {
            return again_with_all("replay needs a page that may be another one's");
        }
        reached => reached?,
    };
    let mut warnings = Vec::new();
    match overshoot::find(config, &replaying, &reached).await.map_err(refusal) {
        Ok(None) => {}
        Ok(Some(effect)) => {
            tracing::info!(lsn = %effect.lsn, "restoring again, to stop before {}", effect.statement);
            let earlier = store::update(config, id, &WORKING, |Record { state, stop_before, .. }| {
                (*stop_before, state.phase, state.last_commit) = (Some(effect.lsn), Phase::Restoring, None);
                state.first_discarded = reached.first_discarded.filter(|_| effect.later_commits == 0);
                state.warnings.push(overshoot::warning(effect));
            });
            return earlier.map(Some);
        }
        Err(failure) if failure.cause == Cause::BeforeWindow => bail!(failure),
        Err(failure) if overshoot::is_dropping(config).await? => bail!(
            "a DROP DATABASE is unfinished at the target, and its beginning cannot be found in the WAL: {failure}; restore \
             to a time before the last commit that preceded it"
        ),
        // The copy may have taken hours, and has all its databases.
        Err(failure) => {
            warnings.push(format!("cannot check the WAL for an unfinished DROP or setval: {failure}"));
        }
    }
    if let Some(partial) = partial
        && partial.is_superseded(config, request).await?
    {
        return again_with_all("another one has the name at the target");
    }
    if record.state.purpose == Purpose::Restore {
        warnings.extend(Box::pin(inspection::warnings(config, &route.backup, request.database.as_deref())).await);
    }
    tracing::info!(lsn = %reached.lsn, timeline = %reached.timeline, "the copy is paused at its target");
    store::update(config, id, &WORKING, |Record { state, is_at_end, .. }| {
        *is_at_end = reached.is_at_end;
        state.phase = Phase::Ready;
        state.progress = Progress { replayed_bytes: route.wal_bytes, ..backup::restored(route) };
        (state.replay_lsn, state.timeline) = (Some(reached.lsn), Some(reached.timeline));
        // After a restart, replay may begin behind the last commit.
        state.last_commit = reached.last_commit.or(state.last_commit);
        state.first_discarded = reached.first_discarded.or(state.first_discarded);
        warnings.extend(unproven_time(state).filter(|_| reached.is_at_end && record.point.is_none()));
        warnings.retain(|warning| !state.warnings.contains(warning));
        state.warnings.extend(warnings);
    })?;
    if record.state.purpose == Purpose::Restore {
        // While the operator decides, so that the promotion has little left to write.
        let disks = FileSystems::of(&layout::data(config))?;
        tokio::task::spawn_blocking(move || disks.sync());
    }
    Ok(None)
}

/// For a copy at the end of the archive. Without a later commit, an idle cluster cannot be told from WAL that was never archived.
fn unproven_time(state: &CopyState) -> Option<String> {
    let (target, timeline) = (&state.plan.request.target, state.plan.route.timeline);
    matches!(target, Target::Time(at) if state.last_commit.is_none_or(|commit| commit.time < *at)).then(|| {
        format!(
            "the archive of timeline {timeline} has no commit after {target}; if archiving was behind when it ended, earlier \
             commits are missing too. Check the last replayed commit"
        )
    })
}

/// The first time that can be restored without the damaged backup's files.
async fn after_next_full_backup(config: &Config, record: &Record) -> Option<Target> {
    let Target::Time(target) = record.state.plan.request.target else { return None };
    let catalog = listing::catalog(config).await.ok()?;
    let backups = catalog.repositories.iter().flat_map(|repository| &repository.backups);
    let full = backups.filter(|it| it.kind == BackupKind::Full);
    let ended = full.map(|backup| backup.ended).filter(|ended| *ended > target).min()?;
    ended.checked_add(SignedDuration::from_secs(1)).ok().map(Target::Time)
}
