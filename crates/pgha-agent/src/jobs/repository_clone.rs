//! Has a clone restored from the pgBackRest repository if that is faster than `pg_basebackup`.

use pgha_core::config::Archive;
use pgha_core::wire::rest::SourceReport;
use pgha_tasks::restore::standby::{self, Shape};

use super::run::run;
use crate::context::Context;

/// Whether the new data directory is complete. The work is that of another process, which does not have the agent's priority.
pub(super) async fn restore(context: &Context, source: &SourceReport) -> bool {
    let bytes = source.bytes.iter().filter(|(part, _)| *part != "pg_wal").map(|(_, bytes)| bytes).sum();
    let Some(shape) = source.files.map(|files| Shape { bytes, files }) else { return false };
    // The old data stays until its clone has caught up. If that clone was restored, the same backup would not help now.
    if !matches!(context.config.archive, Some(Archive::Pgbackrest { .. }))
        || !shape.restores_faster(0)
        || context.old_data_dir().exists()
    {
        return false;
    }
    let Ok(program) = std::env::current_exe() else { return false };
    tracing::info!(bytes, files = shape.files, "cloning from the repository");
    let options = [
        format!("--config={}", context.file.display()),
        format!("--bytes={bytes}"),
        format!("--files={}", shape.files),
    ];
    let args: Vec<&str> = ["restore", "standby"].into_iter().chain(options.iter().map(String::as_str)).collect();
    let restored = run(&program, &args).await;
    restored.inspect_err(|error| tracing::warn!(%error, "cloning with pg_basebackup instead")).is_ok()
}

/// Removes what an attempt has left that failed or was killed. Its disk I/O blocks.
pub(crate) async fn remove_leftovers(context: &Context) {
    if let Err(error) = Box::pin(standby::remove_leftovers(&context.config)).await {
        tracing::warn!("cannot remove an incomplete clone from the repository: {error:#}");
    }
}
