//! Clones the upstream with `pg_basebackup`, or from the repository. The clone is created next to the old data directory, and
//! replaces it only when it is complete.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use pgha_client::Client;
use pgha_core::diagnostics::failure::{Class, Failure};
use pgha_core::observation::{Cluster, DataDirHistory};
use pgha_core::types::address::join_host_port;
use pgha_host::{files, version};
use pgha_postgres::config::upstream::{COPY, UpstreamServer};
use pgha_postgres::datadir::external::{self, tablespaces};
use pgha_postgres::datadir::own_files;
use pgha_postgres::discarded::old_data;
use pgha_postgres::discarded::save::save_wal;
use pgha_postgres::process::supervisor;
use pgha_postgres::quarantine::divergence::Divergence;
use pgha_postgres::system::cancellation::step;
use pgha_postgres::system::directory::size;
use pgha_postgres::system::syncfs::FileSystems;
use pgha_tasks::restore::removal;

use super::error::JobError;
use super::run::{RunError, run};
use super::writable::check_writable;
use super::{foreign_config, repository_clone, source, source_version};
use crate::context::Context;
use crate::monitors::readiness::preflight;

/// How the data that a clone replaces relates to the cluster's history.
#[derive(Debug)]
pub(crate) struct Replaced {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) divergence: Option<Divergence>,
    /// Two members have used its timeline ID, so nothing tells which of its WAL the cluster has.
    pub(crate) shares_timeline_id: bool,
}

/// `wanted` are the tablespaces that the source has published in its znode. So a clone needs only a replication
/// connection, which clients cannot use up. `rate` limits the transfer, in kB/s.
pub(crate) async fn clone(
    context: Arc<Context>,
    from: UpstreamServer,
    its_agent: Option<Client>,
    wanted: Vec<PathBuf>,
    replaced: Replaced,
    rate: Option<u32>,
) -> Result<(), JobError> {
    let Replaced { cluster, divergence, shares_timeline_id } = replaced;
    let data_dir = &context.config.postgres.data_dir;
    let version = context.config.postgres.version;
    // Wait until the leftovers of the previous clone are removed.
    let _alone = context.copying.lock().await;
    supervisor::settle(&context.config).await.map_err(|error| JobError::other(error.to_string()))?;
    if let Some(why) = step(|| context.moved()).await {
        return Err(JobError::environment(why));
    }
    let own = step(|| version::check_data(data_dir, version)).await;
    own.map_err(|mismatch| JobError::environment(mismatch.to_string()))?;
    source_version::check_member(&context, &from.name.to_string(), its_agent.as_ref()).await?;
    let wanted = if from.is_source() { source_tablespaces(&context, &from).await } else { wanted };
    let inherited = if from.foreign.is_some() { Some(foreign_config::query(&context, &from).await?) } else { None };
    let (new, old) = (context.new_data_dir(), context.old_data_dir());
    // A member's own data, or a standby of a foreign source, may have the only intact copy of a page.
    let accepts_damage = from.foreign.is_none() && !step(|| data_dir.join("PG_VERSION").exists()).await;
    let mut verifies = true;
    let report = preflight::ask(&from.name.to_string(), its_agent.as_ref()).await;
    // A restore cannot limit its rate.
    let mut restorable = report.as_ref().filter(|_| !from.is_source() && rate.is_none());
    let disk = loop {
        step(|| external::remove(&new, &[data_dir, &old], version)).await.map_err(JobError::file(&new))?;
        let places =
            step(|| tablespaces::prepare(&wanted, &[data_dir, &old], version)).await.map_err(|error| unfit(&error))?;
        let wal_dir = context.config.postgres.wal_dir.as_deref();
        let above =
            new.parent().map(Path::to_path_buf).into_iter().chain(external::wal::home(wal_dir, &[data_dir, &old]));
        check_writable(wanted.clone().into_iter().chain(above)).await?;
        let disk = step(|| FileSystems::around(&new)).await.map_err(JobError::file(&new))?;
        if let Some(report) = restorable.take() {
            if repository_clone::restore(&context, report).await {
                break disk;
            }
            // The next round removes what it has left in the new data directory and the tablespaces.
            continue;
        }
        repository_clone::remove_leftovers(&context).await;
        preflight::clone(&context, &from.name.to_string(), report.as_ref()).map_err(JobError::environment)?;
        let mut args = vec![
            format!("--pgdata={}", new.display()),
            format!("--dbname={}", context.conf.copy_source(&from)),
            format!("--label={COPY}"),
            "--wal-method=stream".to_owned(),
            "--checkpoint=fast".to_owned(),
            "--no-password".to_owned(),
            "--no-sync".to_owned(),
        ];
        let escaped = |path: &Path| path.display().to_string().replace('=', "\\=");
        args.extend(places.iter().map(|(from, to)| format!("--tablespace-mapping={}={}", escaped(from), escaped(to))));
        let wal = external::wal::fresh(wal_dir, &[data_dir, &old]);
        args.extend(wal.map(|wal| format!("--waldir={}", wal.display())));
        args.extend(rate.map(|rate| format!("--max-rate={rate}k")));
        args.extend((!verifies).then(|| "--no-verify-checksums".to_owned()));
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        match run(&context.program("pg_basebackup"), &args).await {
            Ok(_) => break disk,
            // Otherwise a cluster that was recovered from a damaged backup would get no standby. The failed copy lacks WAL.
            Err(error) if verifies && accepts_damage && is_checksum_error(&error) => {
                let why = error.failure(Class::Other).why;
                tracing::warn!("the data of {} is corrupt: {why}; cloning it again with its damaged pages", from.name);
                verifies = false;
            }
            Err(error) => return Err(failed(&context, &from, &error)),
        }
    };
    source_version::check_copy(&context, &from.name.to_string(), &new).await?;
    step(|| own_files::drop_sources(&new, data_dir)).await.map_err(JobError::file(&new))?;
    if let Some(settings) = &inherited {
        step(|| foreign_config::replace(&new, settings)).await.map_err(JobError::file(&new))?;
    }
    // Its parts on other disks are known only now.
    step(|| disk.and(&new)?.sync()).await.map_err(JobError::file(&new))?;
    let bytes = step(|| size(&new)).await;
    if data_dir.join("pg_wal").exists()
        && let Err(error) = save_wal(&context, data_dir, divergence.as_ref()).await
    {
        // Unreadable WAL may be the reason for the clone, and the removal of the old data keeps it.
        tracing::warn!(%error, "cannot save the diverged WAL in quarantine");
    }
    // Each step leaves something that the next start understands: no data, then a whole standby.
    if data_dir.exists() {
        super::consumers::record(&context, divergence.as_ref()).await;
        Box::pin(old_data::remove(&context, &cluster))
            .await
            .map_err(|error| JobError::environment(format!("{error:#}")))?;
        foreign_config::adopt(&context).await?;
        step(|| own_files::set_aside(data_dir)).await.map_err(JobError::file(data_dir))?;
        step(|| std::fs::rename(data_dir, &old)).await.map_err(JobError::file(data_dir))?;
        // Before what is recorded of it is forgotten.
        step(|| files::sync_parent(data_dir)).await.map_err(JobError::file(data_dir))?;
        if shares_timeline_id && old.join("pg_wal").exists() {
            let why = "two members have used the same timeline ID";
            step(|| old_data::keep_wal(&context, &old, &why)).await.map_err(JobError::file(&old))?;
        }
    }
    step(|| context.data_dir_history.record(DataDirHistory::rebased))
        .await
        .map_err(JobError::failed("recording the clone"))?;
    if let Err(error) = step(|| removal::cancel_installation(&context.config)).await {
        tracing::warn!(%error, "cannot cancel the installation of a restored copy");
    }
    step(|| files::replace(&new.join("standby.signal"), b"")).await.map_err(JobError::file(&new))?;
    step(|| tablespaces::swap(&new, &old, version)).await.map_err(|error| unfit(&error))?;
    step(|| std::fs::rename(&new, data_dir)).await.map_err(JobError::file(data_dir))?;
    step(|| files::sync_parent(data_dir)).await.map_err(JobError::file(data_dir))?;
    step(|| own_files::put_back(data_dir)).await.map_err(JobError::file(data_dir))?;
    tracing::info!(source = %from.name, bytes, "cloned");
    Ok(())
}

/// A server outside this cluster has no znode, and may accept only replication connections.
async fn source_tablespaces(context: &Context, from: &UpstreamServer) -> Vec<PathBuf> {
    source::tablespaces(context, from).await.unwrap_or_else(|error| {
        tracing::info!(%error, "assuming that the source has the tablespaces in postgres.tablespaces");
        context.config.postgres.tablespaces.clone()
    })
}

/// Tablespaces are of the host.
fn unfit(error: &tablespaces::TablespaceError) -> JobError {
    JobError::environment(error.to_string())
}

fn is_checksum_error(error: &RunError) -> bool {
    error.printed().contains("checksum error occurred")
}

/// Adds advice to a failure of `pg_basebackup`. An operator must decide what to delete on a full disk, and how to
/// repair a corrupt page on the source.
fn failed(context: &Context, from: &UpstreamServer, error: &RunError) -> JobError {
    let data_dir = &context.config.postgres.data_dir;
    let Failure { class, why } = error.failure(Class::Other);
    if is_checksum_error(error) {
        let advice =
            "rebuild the index (REINDEX), restore the table, or switch over to a member on which the page is intact";
        let source = format!("{} ({})", from.name, join_host_port(&from.host, from.port));
        return Failure { class, why: format!("the data of {source} is corrupt: {why}; {advice}") }.into();
    }
    if !error.printed().contains("No space left on device") || !data_dir.exists() {
        return Failure { class, why }.into();
    }
    let useless = context.data_dir_history.read().rewind_unfinished;
    let old = if useless { "the old data, which an interrupted rewind has left unusable" } else { "the old data" };
    let advice = format!("if this disk has no space for a clone next to {old}, free some space or move that data away");
    Failure { class, why: format!("{why}; {advice} ({})", data_dir.display()) }.into()
}
