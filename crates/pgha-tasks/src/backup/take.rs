//! Takes a backup in one repository: from a healthy standby, or from the primary if there is none or that attempt fails.

use std::fs;

use anyhow::Context as _;
use pgha_core::restore::BackupKind;
use pgha_host::files;
use pgha_postgres::archive::backup_lock::BACKUP_LOCK;
use pgha_postgres::archive::info::Pgbackrest;
use pgha_postgres::archive::marker::Marker;
use pgha_postgres::archive::s3::owner;

use super::report::{Progress, log, log_failure};
use super::settings::{Repository, Settings};
use super::source::{self, Source};
use super::{attempt, leftovers, retention, site, state};

/// Waits for a backup that is running. The first one after the site's promotion is a full one.
pub(super) async fn take(
    settings: &Settings,
    repository: &Repository,
    kind: BackupKind,
    progress: &Progress,
) -> anyhow::Result<()> {
    let lock = state::open(&settings.run_dir.join(BACKUP_LOCK))?;
    lock.lock().context("cannot wait for the running backup")?;
    let primary = Box::pin(source::primary(settings)).await;
    let kind = Box::pin(site::awaits_full_backup(settings, repository.number)).await.map_or(kind, |_| BackupKind::Full);
    let suspension = Box::pin(retention::why_suspended(settings, repository.number, primary)).await;
    if let Some(why) = suspension {
        log(format_args!("repo{}: this backup expires nothing, because {why}", repository.number));
    }
    let job = Job { settings, repository: repository.number, kind, progress };
    if let Err(error) = Box::pin(job.run(primary)).await {
        log_failure("remove incomplete backups", Box::pin(leftovers::remove_if_full(settings, repository)).await);
        return Err(error);
    }
    // From here on nothing fails. Repeating the backup would fill the repository, and push its history out of the retention.
    log_failure("read the new backup", Box::pin(job.report()).await);
    if settings.expires && suspension.is_none() {
        let error = Box::pin(job.expire()).await.err();
        if let Some(error) = &error {
            log(format_args!("repo{}: old backups were not expired: {error:#}", repository.number));
            progress.write(format_args!("error old backups were not expired: {error:#}"));
        }
        log_failure("record the result of the expire", Box::pin(job.record(error.is_some())).await);
    }
    Ok(())
}

struct Job<'a> {
    settings: &'a Settings,
    repository: u32,
    kind: BackupKind,
    progress: &'a Progress,
}

impl<'a> Job<'a> {
    async fn run(&self, mut primary: Option<Source<'a>>) -> anyhow::Result<()> {
        let report = |error: &anyhow::Error| self.progress.write(format_args!("error {error:#}"));
        if let Some(leader) = primary
            && let Some(standby) = source::standby(self.settings).await
        {
            log(format_args!("backing up from the standby {}", standby.name));
            self.progress.write(format_args!("start {} {}", self.repository, standby.name));
            if self.attempt(&[leader, standby]).await.inspect_err(report).is_ok() {
                return Ok(());
            }
            primary = source::primary(self.settings).await;
        }
        log("backing up from the primary");
        self.progress.write(format_args!("start {}", self.repository));
        self.attempt(primary.as_slice()).await.inspect_err(report)
    }

    /// `members` are the primary and perhaps a standby. Without any, pgBackRest searches for the primary itself.
    async fn attempt(&self, members: &[Source<'_>]) -> anyhow::Result<()> {
        owner::ensure_no_takeover(self.settings.pgbackrest(), self.repository).await?;
        let Settings { config, stanza, run_dir, .. } = self.settings;
        let narrowed = run_dir.join("pgha-backup.conf");
        let config = if members.is_empty() {
            config
        } else {
            let text = fs::read_to_string(config).with_context(|| format!("cannot read {}", config.display()))?;
            files::replace(&narrowed, source::narrow(&text, members).as_bytes())
                .with_context(|| format!("cannot write {}", narrowed.display()))?;
            &narrowed
        };
        let (repo, kind) = (format!("--repo={}", self.repository), format!("--type={}", self.kind.as_str()));
        // A full backup resumes by size and time, even across a restore, and would keep pages of the abandoned timeline.
        let mut arguments = vec![repo.as_str(), kind.as_str(), "--no-resume", "--no-expire-auto", "backup"];
        arguments.extend(members.get(1).map(|_| "--backup-standby"));
        let outcome = attempt::run(Pgbackrest { stanza, config }, &arguments, self.progress).await;
        log_failure("remove the backup's configuration", files::remove(&narrowed).map_err(Into::into));
        outcome
    }

    async fn report(&self) -> anyhow::Result<()> {
        let stanza = self.settings.info(self.repository).await?;
        let backup = stanza.backups(self.repository).last().context("pgbackrest info does not list it")?;
        self.progress.write(format_args!("label {}", backup.label));
        if backup.error == Some(true) {
            let files = self.settings.pgbackrest().damaged_files(self.repository, &backup.label).await?;
            self.progress.write(format_args!("damaged {}", files.join(" ")));
        }
        Ok(())
    }

    async fn expire(&self) -> anyhow::Result<()> {
        let (pgbackrest, repo) = (self.settings.pgbackrest(), format!("--repo={}", self.repository));
        owner::ensure_no_takeover(pgbackrest, self.repository).await?;
        let mut arguments = vec![repo.as_str(), "expire"];
        arguments.extend(pgbackrest.despite_page_errors("expire").await?);
        attempt::run(pgbackrest, &arguments, self.progress).await
    }

    async fn record(&self, has_failed: bool) -> anyhow::Result<()> {
        let pgbackrest = self.settings.pgbackrest();
        // It may have failed because of a takeover.
        owner::ensure_no_takeover(pgbackrest, self.repository).await?;
        let existing = Marker::list(pgbackrest, self.repository).await?;
        Marker::Unexpired.set(pgbackrest, self.repository, &existing, has_failed).await
    }
}
