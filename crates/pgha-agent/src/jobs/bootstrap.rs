//! Creates the first data directory of a cluster: from the newest backup if there is one, or else with `initdb`. The
//! directory gets its final name only when it is complete.

use std::path::Path;
use std::sync::Arc;

use pgha_core::observation::DataDirHistory;
use pgha_core::pgbackrest::Repo;
use pgha_core::restore::{Backup, Branch, Cause, CloneRequest, HistoryFile, Refusal};
use pgha_core::types::lsn::Timeline;
use pgha_host::files;
use pgha_postgres::archive::info::Pgbackrest;
use pgha_postgres::archive::listing;
use pgha_postgres::datadir::auto_conf;
use pgha_postgres::datadir::external;
use pgha_postgres::system::cancellation::step;
use pgha_postgres::system::syncfs::FileSystems;

use super::error::JobError;
use super::run::run;
use super::source_version;
use crate::context::Context;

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
        None if step(|| is_clone(&context)).await => {
            return Err(JobError::environment(
                "no member has data, and the inventory has [clone], so no empty cluster is created: run pgha-install"
                    .to_owned(),
            ));
        }
        None => initdb(&context, &new).await?,
    }
    // Its WAL may be on another disk.
    step(|| disk.and(&new)?.sync()).await.map_err(JobError::file(&new))?;
    if data_dir.exists() {
        // Empty, or the decision would have been another.
        step(|| std::fs::remove_dir(data_dir)).await.map_err(JobError::file(data_dir))?;
    }
    step(|| std::fs::rename(&new, data_dir)).await.map_err(JobError::file(data_dir))?;
    step(|| files::sync_parent(data_dir)).await.map_err(JobError::file(data_dir))
}

fn is_clone(context: &Context) -> bool {
    Pgbackrest::of(&context.config).is_ok_and(|it| it.config.with_file_name(CloneRequest::MARKER).exists())
}

/// The backup from which a cluster without data is restored.
struct NewestBackup<'a> {
    backup: Backup,
    /// The branch that the cluster was on last. A newer backup may be on one that a restore has abandoned.
    branch: Branch,
    histories: Vec<(Timeline, HistoryFile)>,
    pgbackrest: Pgbackrest<'a>,
}

/// Fails if a repository cannot be read, so that the job is retried. An empty cluster in place of one with backups
/// would lose the clients' data, and the archive would reject its WAL.
async fn newest_backup(context: &Context) -> Result<Option<NewestBackup<'_>>, JobError> {
    let Ok(pgbackrest) = Pgbackrest::of(&context.config) else { return Ok(None) };
    let unreadable = |refusal: &Refusal| {
        JobError::environment(format!(
            "the archive cannot be read: {refusal}; no member has data, and the repository may hold backups of this \
             cluster: restore access to it"
        ))
    };
    let listing = listing::read(&context.config).await.map_err(|refusal| unreadable(&refusal))?;
    if let Some(refusal) = listing.repositories.iter().find_map(|repository| repository.error.as_ref()) {
        return Err(unreadable(refusal));
    }
    let (branch, backups) = (listing.current_branch(), listing.repositories.iter().flat_map(|it| &it.backups));
    if let Some(backup) = backups.filter(|backup| branch.follows(backup)).max_by_key(|backup| backup.stop_lsn) {
        let histories = listing.history_files(&branch);
        return Ok(Some(NewestBackup { backup: backup.clone(), branch, histories, pgbackrest }));
    }
    let stanza = pgbackrest.info(&[]).await.map_err(|error| JobError::environment(format!("{error:#}")))?;
    if let Some(why) = stanza.repo.iter().find_map(Repo::error) {
        return Err(unreadable(&Refusal::new(Cause::Unreachable, why)));
    }
    if stanza.repo.iter().any(|repo| stanza.awaits_backup_after_upgrade(repo.key)) {
        return Err(JobError::environment(
            "no member has data, and the repository's backups are from before a major upgrade: start a member that has the \
             data, or create a new cluster from an inventory with [clone] and the earlier `postgres`"
                .to_owned(),
        ));
    }
    if stanza.repo.iter().all(|repo| stanza.backups(repo.key).next().is_none()) {
        return Ok(None);
    }
    Err(JobError::environment(format!(
        "no member has data, and none of the repository's backups leads to timeline {}, the last one in the archive",
        branch.timeline
    )))
}

impl NewestBackup<'_> {
    /// Restores it as a standby, which replays the whole archive and is then promoted.
    async fn restore(&self, context: &Context, new: &Path) -> Result<(), JobError> {
        let Backup { label, repository, .. } = &self.backup;
        tracing::warn!(backup = label, "no member has data; restoring the cluster from its newest backup");
        // Otherwise PostgreSQL would follow the highest timeline in the archive, even a stray one.
        context.lineage.learn(self.branch.switches().map(|(timeline, switch)| (timeline, switch.clone())).collect());
        let state_dir = &context.config.state_dir;
        step(|| context.lineage.flush(state_dir)).await.map_err(JobError::file(state_dir))?;
        let mut args = vec![
            format!("--config={}", self.pgbackrest.config.display()),
            format!("--stanza={}", self.pgbackrest.stanza),
            format!("--repo={repository}"),
            format!("--set={label}"),
            format!("--pg1-path={}", new.display()),
            "--type=standby".to_owned(),
            // Otherwise newer versions check the backup against the highest timeline in the archive.
            "--target-timeline=current".to_owned(),
            "--no-delta".to_owned(),
        ];
        let wal = external::wal::fresh(context.config.postgres.wal_dir.as_deref(), &[]);
        args.extend(wal.map(|wal| format!("--link-map=pg_wal={}", wal.display())));
        let tolerance = self.pgbackrest.despite_page_errors("restore").await;
        args.extend(tolerance.map_err(|error| JobError::environment(format!("{error:#}")))?.map(str::to_owned));
        args.push("restore".to_owned());
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        run(Path::new("pgbackrest"), &args).await?;
        source_version::check_copy(context, &format!("the backup {}", self.backup.label), new).await?;
        // PostgreSQL takes a failed fetch for a missing file (`existsTimeLineHistory`), and would replay an abandoned timeline.
        for (timeline, history) in &self.histories {
            let path = new.join("pg_wal").join(format!("{:08X}.history", timeline.0));
            step(|| files::replace(&path, history.to_string().as_bytes())).await.map_err(JobError::file(&path))?;
        }
        let follow_later_timelines = [("recovery_target_timeline".to_owned(), None)].into();
        step(|| auto_conf::change(new, &follow_later_timelines)).await.map_err(JobError::file(new))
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
