//! Starts PostgreSQL as a primary or as a standby, and waits until it accepts connections.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant as StdInstant};

use pgha_core::config::Config;
use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::observation::{ControlState, Lineage};
use pgha_core::sync::StandbyNames;
use pgha_core::types::lsn::Lsn;
use pgha_core::types::name::Epoch;
use pgha_core::types::time::Instant;
use pgha_host::clock;
use pgha_host::lease_file::{GuardedLease, LeaseFile};
use pgha_host::postmaster::{Postmaster, Startup};
use pgha_postgres::client::connection::Connection;
use pgha_postgres::config::application_name;
use pgha_postgres::config::bounds::Bounds;
use pgha_postgres::config::restore_gate::Mark;
use pgha_postgres::config::upstream::UpstreamServer;
use pgha_postgres::datadir::{
    abandoned_wal, common_wal, control, external, own_files, own_timeline, slots, timeline_reservation,
};
use pgha_postgres::process::log::{self, Log};
use pgha_postgres::process::supervisor::{self, PendingStart};
use pgha_postgres::quarantine::divergence::Divergence;
use pgha_postgres::system::cancellation::step;
use pgha_postgres::validation::member::validate;
use pgha_postgres::validation::validator::Reader;

use super::copy_slots::has_logical_wal;
use super::error::JobError;
use super::permit::Permit;
use super::progress::Progress;
use super::{foreign_config, unreplayed_wal};
use crate::context::Context;

/// How to start.
#[derive(Debug, Clone)]
pub(crate) enum Mode {
    /// On the same timeline, accepting writes under `epoch`; not begun after `not_after`, unless the lease is renewed.
    /// Without `sync_names`, it keeps its `synchronous_standby_names`.
    Primary { epoch: Epoch, not_after: Instant, sync_names: Option<StandbyNames> },
    /// Read-only. `has_primary` is false in a standby cluster. A delayed standby that `has_diverged` stays on its own timeline.
    /// `is_led`: it has an upstream, and ZooKeeper shows a leader.
    Standby {
        upstream: Option<UpstreamServer>,
        is_led: bool,
        has_primary: bool,
        has_diverged: bool,
        sync_names: StandbyNames,
    },
}

/// A postmaster that has not appeared by then does not come.
const APPEARANCE: Duration = Duration::from_secs(15);

/// A standby that lives this long is left alone, ready or not.
const CONSISTENCY: Duration = Duration::from_secs(5);

/// Crash recovery has failed if it makes no progress for this long.
const READINESS: Duration = Duration::from_secs(300);

/// Between two checks of a starting server.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The same until recovery is seen, so that a crash right at its start is not missed.
const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A standby replays no WAL after the fork points in `restored` and `divergence`.
pub(crate) async fn start(
    context: Arc<Context>,
    permit: Permit,
    parameters: BTreeMap<String, String>,
    ceilings: BTreeMap<String, u64>,
    mode: Mode,
    name: application_name::Name,
    (restored, divergence): (Lineage, Option<Divergence>),
) -> Result<(), JobError> {
    let conf = &context.conf;
    let data_dir = &context.config.postgres.data_dir;
    supervisor::settle(&context.config).await.map_err(|error| JobError::other(error.to_string()))?;
    if let Some(why) =
        step(|| context.moved().or_else(|| external::missing(data_dir, context.config.postgres.version))).await
    {
        return Err(JobError::environment(why));
    }
    let writing = || JobError::file(data_dir);
    step(|| own_files::put_back(data_dir)).await.map_err(writing())?;
    step(|| common_wal::discard(data_dir)).await.map_err(writing())?;
    foreign_config::adopt(&context).await?;
    let bounds = match mode {
        Mode::Primary { .. } => Bounds::for_recovery(ceilings, &context.config.postgres).await,
        Mode::Standby { .. } => {
            let least = control::floors(&context.config.postgres.bin_dir, data_dir).await.unwrap_or_default();
            step(|| Bounds::of_standby(least, data_dir)).await
        }
    };
    let validated = step(|| validate(&context, &parameters, &bounds, Reader::NextStart)).await;
    step(|| conf.write_for_start(&validated, &bounds)).await.map_err(writing())?;
    match &mode {
        Mode::Primary { epoch, sync_names, .. } => {
            if let Some(names) = sync_names {
                step(|| conf.write_sync_names(&names.render())).await.map_err(writing())?;
            }
            step(|| conf.write_upstream(None)).await.map_err(writing())?;
            step(|| conf.set_standby(false)).await.map_err(writing())?;
            let recorded = step(|| context.data_dir_history.record(|it| it.leads(*epoch))).await;
            recorded.map_err(JobError::failed("recording the epoch"))?;
        }
        &Mode::Standby { ref upstream, is_led, has_primary, has_diverged, ref sync_names } => {
            let control = control::read(&context.config.postgres.bin_dir, data_dir, APPEARANCE).await;
            let (control, size) = control.map_err(JobError::failed("reading the control file"))?;
            let state_dir = &context.config.state_dir;
            // Streaming does not need the list, so a full state disk must not prevent the start.
            if let Err(error) = step(|| context.lineage.flush(state_dir)).await {
                tracing::warn!(%error, directory = %state_dir.display(), "cannot write the list of timelines");
            }
            if let Some(divergence) = &divergence {
                let saved = Box::pin(unreplayed_wal::quarantine(&context, divergence)).await;
                saved.map_err(JobError::failed("saving the diverged WAL in quarantine"))?;
            }
            // Without a leader, the last promotion may be missing from the records.
            if let Some(lineage) = context.lineage.known().filter(|_| is_led) {
                let disowned = step(|| timeline_reservation::disown_strays(data_dir, control.timeline, &lineage)).await;
                disowned.map_err(writing())?;
                if conf.has_site() {
                    step(|| timeline_reservation::forget_above(data_dir, control.timeline)).await.map_err(writing())?;
                }
            }
            if (!has_primary || has_diverged) && !control.backup_label {
                let reached = control.min_recovery_end.max(Lsn(control.checkpoint.0.saturating_add(1)));
                let disowned =
                    step(|| timeline_reservation::disown_diverged(data_dir, control.timeline, reached)).await;
                disowned.map_err(writing())?;
            }
            let hidden = step(|| abandoned_wal::hide(state_dir, &restored, size)).await;
            // Only a standby that has yet to pass a restore depends on that file.
            if restored.keys().any(|timeline| *timeline > control.timeline) {
                hidden.map_err(JobError::file(state_dir))?;
                let forks: Vec<_> = restored.into_values().collect();
                step(|| abandoned_wal::discard(data_dir, &forks, size)).await.map_err(writing())?;
            }
            step(|| timeline_reservation::forget_dangling(data_dir, control.timeline)).await.map_err(writing())?;
            timeline_reservation::forget_order(&context.config.run_dir).map_err(writing())?;
            let stays = has_diverged || step(|| own_timeline::must_stay(state_dir, &control, is_led)).await;
            step(|| conf.write_upstream(upstream.as_ref())).await.map_err(writing())?;
            step(|| own_timeline::stay(state_dir, stays)).await.map_err(JobError::file(state_dir))?;
            if control.state == ControlState::ShutDown && !is_led {
                // A former primary has all WAL of its timeline, but would ask the archive even for its checkpoint before it opens.
                Mark::Redirected.set(&context.config).map_err(JobError::file(&context.config.run_dir))?;
            }
            step(|| conf.write_sync_names(&sync_names.render())).await.map_err(writing())?;
            step(|| conf.set_standby(true)).await.map_err(writing())?;
            let logical_wal = has_logical_wal(&context).await.unwrap_or(true);
            let removed = step(|| slots::remove_unusable(data_dir, logical_wal)).await.map_err(writing())?;
            if !removed.is_empty() {
                tracing::warn!(slots = ?removed, logical_wal, "removed replication slots that would prevent PostgreSQL from starting");
            }
            step(|| prepare_failover_slots(&context, has_primary)).await.map_err(writing())?;
        }
    }
    application_name::prepare(&context.config.run_dir, &context.config.name, name)
        .map_err(JobError::file(&context.config.run_dir))?;
    let is_in_time = || match mode {
        Mode::Primary { epoch, not_after, .. } => {
            // The clock is read last, because reading the lease file can block.
            let deadline = deadline(&LeaseFile::in_dir(&context.config.run_dir), epoch, not_after);
            clock::now() < deadline
        }
        Mode::Standby { .. } => true,
    };
    let may_start = || permit.act().is_ok() && is_in_time();
    let position = log::position(&context.config);
    let ordered = supervisor::start(&context.config, &context.environment, may_start).await;
    let ordered = ordered.map_err(|error| JobError::other(error.to_string()))?;
    ready(&context, &ordered, position, matches!(mode, Mode::Standby { .. })).await
}

/// Renewals in the same epoch extend `not_after`: on a slow disk, each attempt could outlast the lease of its decision.
fn deadline(file: &LeaseFile, epoch: Epoch, not_after: Instant) -> Instant {
    let lease = file.read().ok().flatten().and_then(|bytes| GuardedLease::parse(&bytes).ok());
    lease.filter(|lease| lease.epoch == Some(epoch)).map_or(not_after, |lease| lease.fence_at.max(not_after))
}

/// Makes a standby start with the slot sync worker if it has slots for it, and without the settings of a primary.
fn prepare_failover_slots(context: &Context, has_primary: bool) -> std::io::Result<()> {
    let postgres = &context.config.postgres;
    if !postgres.version.has_failover_slots() {
        return Ok(());
    }
    let current = context.reloadable.current();
    // Slots are synchronized only from a primary of this cluster.
    let can_synchronize = has_primary
        && current.settings.tags.replicatefrom.is_none()
        && !current.settings.tags.nostream
        && !context.conf.is_delayed();
    context.conf.write_slot_sync(slots::mark_synced(&postgres.data_dir, can_synchronize)?)
}

/// Waits until PostgreSQL accepts queries or exits. A standby that is not consistent yet may need WAL from an
/// unreachable leader, so the job ends after a while, and the loop can redirect it.
async fn ready(context: &Context, ordered: &PendingStart, position: u64, standby: bool) -> Result<(), JobError> {
    let config = &context.config;
    let data_dir = &config.postgres.data_dir;
    let mut connection = Connection::new(config, Duration::from_secs(2));
    let begun = StdInstant::now();
    let (mut appeared, mut recovered) = (false, false);
    let mut last = Failure::new(Class::Other, log::hint(config));
    let mut progress = Progress::new();
    loop {
        let postmaster = Postmaster::find(data_dir);
        if progress.idle(postmaster) >= READINESS {
            break;
        }
        let alive = postmaster.is_some();
        if appeared && !alive {
            return Err(ended(config, position, recovered).await);
        }
        let startup = Postmaster::startup(data_dir);
        recovered |= alive && standby && startup == Startup::Recovering;
        appeared |= alive;
        if !appeared && ordered.is_over().await {
            return Err(ended(config, position, false).await);
        }
        if !appeared && begun.elapsed() > APPEARANCE {
            return Err(JobError::other(format!(
                "PostgreSQL did not start within {APPEARANCE:?}; {}",
                log::hint(config)
            )));
        }
        if alive && startup == Startup::Over {
            match connection.text("SELECT 'ready'").await {
                Ok(_) => return Ok(()),
                // Clients have already taken all connections.
                Err(error) if error.refusal().is_some() => return Ok(()),
                Err(error) => last = error.failure(),
            }
        }
        if standby && appeared && begun.elapsed() > CONSISTENCY {
            return Ok(());
        }
        tokio::time::sleep(if recovered { POLL_INTERVAL } else { FIRST_POLL_INTERVAL }).await;
    }
    let why = format!("PostgreSQL is not ready, and has made no progress for {READINESS:?}: {}", last.why);
    Err(JobError::from(Failure { why, ..last }))
}

/// The cause of the exit, from the server log.
async fn ended(config: &Config, position: u64, recovered: bool) -> JobError {
    let end = Log::newest(config, Some(position)).await.end(config, recovered).await;
    end.map_or_else(|| JobError::other("PostgreSQL received a shutdown request during startup"), JobError::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_renewal_in_the_same_epoch_extends_the_deadline() {
        let directory = tempfile::tempdir().unwrap();
        let file = LeaseFile::in_dir(directory.path());
        let extended = || deadline(&file, Epoch(7), Instant(100));
        assert_eq!(extended(), Instant(100));
        for (epoch, expected) in [(7, 900), (6, 100), (8, 100)] {
            file.write(&serde_json::json!({"lease": {"epoch": epoch, "sent": 500}, "fence_at": 900})).unwrap();
            assert_eq!(extended(), Instant(expected), "epoch {epoch}");
        }
    }
}
