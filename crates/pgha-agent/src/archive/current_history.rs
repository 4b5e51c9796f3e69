//! Archives the current timeline's history file again if a repository lacks it.
//!
//! PostgreSQL archives that file once, at the promotion. A repository that is created later needs it to restore its backups.

use pgha_core::types::lsn::Timeline;

use super::fetch::{Fetched, fetch_from};
use crate::context::Context;
use crate::postgres::datadir::archive_status;

/// For the primary. Its archiver notices the file within a minute.
pub(crate) async fn requeue_if_missing(context: &Context, repository: u32) -> anyhow::Result<()> {
    let Some(Timeline(id)) = context.lineage.known().and_then(|lineage| lineage.into_keys().max()) else {
        return Ok(());
    };
    let (config, name) = (&context.config, format!("{id:08X}.history"));
    if fetch_from(config, Some(repository), &name, &config.run_dir.join("current.history")).await? == Fetched::Missing {
        let data_dir = config.postgres.data_dir.clone();
        if tokio::task::spawn_blocking(move || archive_status::mark_ready(&data_dir, &name)).await?? {
            tracing::info!(repository, timeline = id, "the repository lacks the history file; archiving it again");
        }
    }
    Ok(())
}
