//! Copies the serialized snapshots of the leader's logical slots to a running standby.

use std::io;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pgha_core::postgres::slot_files::{SLOT_FILES, snapshot_path};
use pgha_core::types::lsn::Lsn;
use pgha_host::files;

use super::error::JobError;
use super::source;
use crate::context::Context;
use crate::postgres::config::upstream::UpstreamServer;

/// Returns whether it has them all. One beyond `replayed` is left out, because a failover could put other WAL at its position.
pub(crate) async fn copy_snapshots(
    context: &Context,
    source: &UpstreamServer,
    replayed: Lsn,
) -> Result<bool, JobError> {
    // A standby leader may not have repaired its own copy yet.
    let query = format!(
        "SET search_path = pg_catalog; SELECT restart_lsn, snapshot FROM {SLOT_FILES} \
         WHERE snapshot <> '' OR pg_is_in_recovery()"
    );
    let (data_dir, mut has_all) = (&context.config.postgres.data_dir, true);
    for row in source::query(context, source, &query).await? {
        let (restart, snapshot) = parse(&row).ok_or_else(|| JobError::other("a snapshot is incomplete"))?;
        if snapshot.is_empty() || restart >= replayed {
            has_all = false;
            continue;
        }
        let path = data_dir.join(snapshot_path(restart));
        let written = tokio::task::spawn_blocking(move || write_if_missing(&path, &snapshot)).await;
        written.map_err(io::Error::other).flatten().map_err(JobError::file(data_dir))?;
    }
    Ok(has_all)
}

fn parse(row: &[String]) -> Option<(Lsn, Vec<u8>)> {
    let [restart, snapshot] = row else { return None };
    Some((restart.parse().ok()?, STANDARD.decode(snapshot).ok()?))
}

fn write_if_missing(path: &Path, snapshot: &[u8]) -> io::Result<()> {
    if !path.try_exists()? {
        files::replace(path, snapshot)?;
        tracing::info!(path = %path.display(), "copied a logical slot's snapshot");
    }
    Ok(())
}
