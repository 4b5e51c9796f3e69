//! Creates the first data directory of a cluster: from the newest backup if there is one, or else with `initdb`. The
//! directory gets its final name only when it is complete.

use std::path::Path;
use std::sync::Arc;

use pgha_core::config::Archive;
use pgha_core::observation::DataDirHistory;
use pgha_host::files;

use super::error::JobError;
use super::run::run;
use super::source_version;
use crate::archive::pgbackrest::{self, Backup};
use crate::context::Context;
use crate::postgres::datadir::external;
use crate::system::cancellation::step;
use crate::system::syncfs::FileSystems;

pub(crate) async fn bootstrap(context: Arc<Context>) -> Result<(), JobError> {
    let data_dir = &context.config.postgres.data_dir;
    let new = context.new_data_dir();
    if let Some(why) = step(|| context.moved()).await {
        return Err(JobError::environment(why));
    }
    step(|| external::remove(&new, &[data_dir], context.config.postgres.version))
        .await
        .map_err(JobError::file(&new))?;
    let recorded = step(|| context.data_dir_history.record(DataDirHistory::makes_cluster)).await;
    recorded.map_err(JobError::failed("recording the bootstrap"))?;
    let state_dir = &context.config.state_dir;
    step(|| context.lineage.forget(state_dir)).await.map_err(JobError::file(state_dir))?;
    let disk = step(|| FileSystems::around(&new)).await.map_err(JobError::file(&new))?;
    match newest_backup(&context).await? {
        Some(backup) => backup.restore(&context, &new).await?,
        None => initdb(&context, &new).await?,
    }
    // Once more for its WAL, which may be on another disk.
    let synced = step(|| disk.sync().and_then(|()| FileSystems::of(&new)?.sync())).await;
    synced.map_err(JobError::file(&new))?;
    if data_dir.exists() {
        // Empty, or the decision would have been another.
        step(|| std::fs::remove_dir(data_dir)).await.map_err(JobError::file(data_dir))?;
    }
    step(|| std::fs::rename(&new, data_dir)).await.map_err(JobError::file(data_dir))?;
    step(|| files::sync_parent(data_dir)).await.map_err(JobError::file(data_dir))
}

/// The backup from which a cluster without data is restored.
struct NewestBackup<'a> {
    label: String,
    stanza: &'a str,
    config: &'a Path,
}

/// Fails if the repository cannot be read, so that the job is retried. An empty cluster in place of one with backups
/// would lose the clients' data, and the archive would reject its WAL.
async fn newest_backup(context: &Context) -> Result<Option<NewestBackup<'_>>, JobError> {
    let Some(Archive::Pgbackrest { stanza, config }) = &context.config.archive else { return Ok(None) };
    let contents = pgbackrest::look(stanza, config).await.map_err(|error| {
        JobError::environment(format!(
            "{error:#}; no member has data, and the repository may hold backups of this cluster: restore access to it"
        ))
    })?;
    Ok(contents.backups.into_iter().next_back().map(|Backup { label, .. }| NewestBackup { label, stanza, config }))
}

impl NewestBackup<'_> {
    /// Restores it as a standby, which replays the whole archive and is then promoted.
    async fn restore(&self, context: &Context, new: &Path) -> Result<(), JobError> {
        tracing::warn!(backup = self.label, "no member has data; restoring the cluster from its newest backup");
        let mut args = vec![
            format!("--config={}", self.config.display()),
            format!("--stanza={}", self.stanza),
            format!("--set={}", self.label),
            format!("--pg1-path={}", new.display()),
            "--type=standby".to_owned(),
            "--no-delta".to_owned(),
        ];
        let wal = external::wal::fresh(context.config.postgres.wal_dir.as_deref(), &[]);
        args.extend(wal.map(|wal| format!("--link-map=pg_wal={}", wal.display())));
        args.push("restore".to_owned());
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        run(Path::new("pgbackrest"), &args).await?;
        source_version::check_copy(context, &format!("the backup {}", self.label), new).await
    }
}

async fn initdb(context: &Context, new: &Path) -> Result<(), JobError> {
    let postgres = &context.config.postgres;
    // In a file, because arguments are for everybody to read.
    let password = context.config.run_dir.join("initdb.password");
    files::replace(&password, context.reloadable.current().secrets.superuser_password.as_bytes())
        .map_err(JobError::file(&password))?;
    let mut args = vec![
        format!("--pgdata={}", new.display()),
        format!("--username={}", postgres.superuser),
        format!("--pwfile={}", password.display()),
        format!("--locale={}", postgres.locale),
        "--lc-messages=C".to_owned(),
        "--encoding=UTF8".to_owned(),
        "--data-checksums".to_owned(),
        "--auth-local=peer".to_owned(),
        "--auth-host=scram-sha-256".to_owned(),
        "--no-sync".to_owned(),
    ];
    let wal = external::wal::fresh(postgres.wal_dir.as_deref(), &[]);
    args.extend(wal.map(|wal| format!("--waldir={}", wal.display())));
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let made = run(&context.program("initdb"), &args).await;
    files::remove(&password).map_err(JobError::file(&password))?;
    made?;
    Ok(())
}
