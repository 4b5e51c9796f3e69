//! Rewinds a diverged data directory to the leader's timeline with `pg_rewind`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use pgha_client::Client;
use pgha_core::diagnostics::failure::Class;
use pgha_core::observation::DataDirHistory;
use pgha_core::types::lsn::Lsn;
use pgha_postgres::config::bounds::Bounds;
use pgha_postgres::config::upstream::UpstreamServer;
use pgha_postgres::datadir::control::ControlData;
use pgha_postgres::datadir::external::{self, tablespaces};
use pgha_postgres::datadir::{abandoned_wal, common_wal, control, own_files, wal_end};
use pgha_postgres::discarded::save::{TOO_LARGE, save_wal};
use pgha_postgres::process::supervisor;
use pgha_postgres::quarantine::divergence::Divergence;
use pgha_postgres::system::cancellation::step;
use pgha_postgres::system::syncfs::FileSystems;
use pgha_postgres::validation::member::validate;
use pgha_postgres::validation::validator::Reader;

use super::error::JobError;
use super::foreign_config;
use super::rewind_relay::Relay;
use super::run::run_with;
use super::writable::check_writable;
use super::{source, surplus_wal};
use crate::context::Context;
use crate::monitors::readiness::preflight;

/// WAL that the leader does not have is put into quarantine first: it may hold commits that were never
/// acknowledged, and `pg_rewind` deletes it.
pub(crate) async fn rewind(
    context: Arc<Context>,
    parameters: BTreeMap<String, String>,
    from: UpstreamServer,
    its_agent: Option<Client>,
    divergence: Option<Divergence>,
) -> Result<(), JobError> {
    let data_dir = &context.config.postgres.data_dir;
    supervisor::settle(&context.config).await.map_err(|error| JobError::other(error.to_string()))?;
    if context.data_dir_history.read().rewind_unfinished {
        // The data may be a mix of two timelines, or complete but not recorded as such. pg_rewind cannot tell, and on
        // complete data it would end recovery on the leader's own timeline. The manual advises a new base backup.
        return Err(JobError::data("an earlier pg_rewind was interrupted"));
    }
    if let Some(why) = step(|| external::missing(data_dir, context.config.postgres.version)).await {
        return Err(JobError::environment(why));
    }
    let is_inconsistent = control::is_inconsistent_standby(&context.config.postgres.bin_dir, data_dir).await;
    if is_inconsistent.map_err(JobError::failed("reading the control file"))? {
        return Err(JobError::data("recovery has not reached a consistent state since the last rewind or clone"));
    }
    foreign_config::adopt(&context).await?;
    // A promotion that the control file does not show may have written WAL on another timeline.
    let history = context.data_dir_history.read();
    let begun = history.promoted_to.max(history.promoting_to);
    if let Some(fork) = divergence.as_ref().and_then(Divergence::point).filter(|fork| begun <= Some(fork.timeline))
        && wal_end::is_before(&context.config, fork.at).await.map_err(JobError::failed("reading the local WAL"))?
    {
        tracing::info!(fork = %fork.at, "the local WAL ends before the fork point, so no rewind is needed");
        let recorded = step(|| context.data_dir_history.record(|it| it.ends_before = Some(fork.at))).await;
        return recorded.map_err(JobError::failed("recording the end of the WAL"));
    }
    let wanted = source::await_tablespaces(&context, &from).await?;
    let fit = step(|| tablespaces::check_new(&wanted, data_dir, context.config.postgres.version)).await;
    fit.map_err(|error| JobError::environment(error.to_string()))?;
    let parts = step(|| external::parts(data_dir)).await.map_err(JobError::file(data_dir))?;
    check_writable(parts.into_iter().chain(wanted)).await?;
    step(|| own_files::put_back(data_dir)).await.map_err(JobError::file(data_dir))?;
    preflight::rewind(&context, &from.name.to_string(), its_agent.as_ref()).await.map_err(|blocked| match blocked {
        preflight::Blocked::UntilFixed(why) => JobError::environment(why),
        preflight::Blocked::NeedsClone(why) => JobError::data(why),
    })?;
    super::consumers::record(&context, divergence.as_ref()).await;
    let disks = step(|| FileSystems::of(data_dir)).await.map_err(JobError::file(data_dir))?;
    save_wal(&context, data_dir, divergence.as_ref()).await.map_err(|error| {
        let why = format!("saving the diverged WAL in quarantine: {error}");
        if error.kind() == TOO_LARGE { JobError::data(why) } else { JobError::other(why) }
    })?;
    step(|| context.data_dir_history.record(|it| it.rewinds(true)))
        .await
        .map_err(JobError::failed("recording the rewind"))?;
    // pg_rewind recovers an unclean data directory in single-user mode, which refuses to run as a standby; and it
    // reads restore_command from the configuration.
    step(|| context.conf.set_standby(false)).await.map_err(JobError::file(data_dir))?;
    let bounds = Bounds::for_recovery(BTreeMap::new(), &context.config.postgres).await;
    let validated = step(|| validate(&context, &parameters, &bounds, Reader::NextStart)).await;
    step(|| context.conf.write_for_start(&validated, &bounds)).await.map_err(JobError::file(data_dir))?;
    let relay = match divergence.as_ref().filter(|_| from.foreign.is_none()) {
        Some(divergence) => open_relay(&context, &from, divergence)
            .await
            .inspect_err(|error| tracing::warn!("pg_rewind will copy all of the source's pg_wal: {error:#}"))
            .ok(),
        None => None,
    };
    let conninfo = relay.as_ref().map_or_else(|| context.conf.rewind_source(&from), Relay::conninfo);
    let mut args = vec![
        format!("--target-pgdata={}", data_dir.display()),
        format!("--source-server={conninfo}"),
        "--progress".to_owned(),
        "--no-sync".to_owned(),
    ];
    // Without a restore_command it would refuse to begin (`getRestoreCommand`).
    let has_archive = context.conf.archive().is_some() || context.conf.has_site();
    args.extend(has_archive.then(|| "--restore-target-wal".to_owned()));
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let all_aside = step(|| own_files::set_aside_for_rewind(data_dir)).await.map_err(JobError::file(data_dir))?;
    // After a crash it runs a server, whose libraries may need the variables.
    let mut variables = context.environment.variables.clone();
    // The relay negotiates no other version.
    variables.push(("PGMAXPROTOCOLVERSION".to_owned(), "3.0".to_owned()));
    let program = context.program("pg_rewind");
    let (launched, running) = (Instant::now(), run_with(&program, &args, &variables));
    let ran = match relay {
        Some(relay) => Box::pin(relay.serve(running)).await,
        None => running.await,
    };
    let pg_rewind_took = launched.elapsed();
    step(|| common_wal::put_back(data_dir)).await.map_err(JobError::file(data_dir))?;
    if ran.is_ok() && all_aside {
        step(|| own_files::drop_sources(data_dir, data_dir)).await.map_err(JobError::file(data_dir))?;
    }
    step(|| own_files::put_back(data_dir)).await.map_err(JobError::file(data_dir))?;
    // Also where it changed nothing: before it compares, it has an unclean data directory recovered by a PostgreSQL that
    // does not sync (`ensureCleanShutdown` in pg_rewind.c), and ends without a sync of its own where it fails.
    // The source may have had tablespaces that were not here before.
    step(|| disks.and(data_dir)?.sync()).await.map_err(JobError::file(data_dir))?;
    let printed = match ran {
        Ok(printed) => printed,
        Err(error) => {
            if !error.printed().contains("need to copy") {
                // It failed before it changed anything.
                let recorded = step(|| context.data_dir_history.record(|it| it.rewinds(false))).await;
                recorded.map_err(JobError::failed("recording the rewind"))?;
            }
            // Unless the error is about the source or this host, a retry would fail in the same way.
            return Err(error.failure(Class::Data).into());
        }
    };
    let said = format!("{}\n{}", printed.stdout, printed.stderr);
    if said.contains("on the same timeline") {
        // The data has diverged, but pg_rewind cannot see that if two members used the same timeline ID. The rewind
        // stays recorded as unfinished, because the control file no longer shows that a clone is needed.
        return Err(JobError::data(
            "pg_rewind cannot detect the divergence because two members used the same timeline ID",
        ));
    }
    if from.foreign.is_some() {
        // pg_rewind has copied that server's configuration, or removed this member's if it has none in its data directory.
        step(|| context.conf.write_for_start(&validated, &bounds)).await.map_err(JobError::file(data_dir))?;
    }
    if let Some(Divergence { history, size, .. }) = divergence.filter(|_| context.conf.has_site()) {
        // pg_rewind leaves the diverged segments that it has fetched from the archive.
        step(|| abandoned_wal::discard(data_dir, &history.0, size)).await.map_err(JobError::file(data_dir))?;
    }
    step(|| context.conf.set_standby(true)).await.map_err(JobError::file(data_dir))?;
    step(|| context.data_dir_history.record(DataDirHistory::rebased))
        .await
        .map_err(JobError::failed("recording the rewind"))?;
    source::write_wal(&context, &from).await;
    let moved = said.lines().find(|line| line.contains("need to copy") || line.contains("no rewind required"));
    tracing::info!(source = %from.name, ?pg_rewind_took, moved = moved.unwrap_or("nothing"), "rewound");
    Ok(())
}

/// A connection on which `pg_rewind` sees neither the source's surplus WAL, nor the unarchived WAL that this member keeps.
async fn open_relay(context: &Context, from: &UpstreamServer, divergence: &Divergence) -> anyhow::Result<Relay> {
    let control = ControlData::read(&context.config.postgres.bin_dir, &context.config.postgres.data_dir).await?;
    // Recovery begins at the last checkpoint before the fork point, which is this one or a later one.
    let checkpoint = control.control()?.0.checkpoint;
    let is_common = divergence.point().is_some_and(|fork| checkpoint < fork.at);
    let redo = if is_common { control.field("Latest checkpoint's REDO location")? } else { Lsn::INVALID };
    // The names of files must not be converted.
    let sql = format!("{}; SET client_encoding = 'SQL_ASCII'", surplus_wal::QUERY);
    let (session, answer) = source::open(context, from, &sql).await.map_err(JobError::from)?;
    let mut hidden = surplus_wal::paths(&answer, redo, divergence);
    for segment in surplus_wal::common_backlog(&answer, redo, divergence) {
        if step(|| common_wal::set_aside(&context.config.postgres.data_dir, segment)).await {
            hidden.push(format!("pg_wal/{segment}"));
        }
    }
    Ok(Relay::listen(&context.config.run_dir, session, hidden)?)
}
