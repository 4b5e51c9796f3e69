//! Takes a backup in one repository: from a healthy standby, or from the primary if there is none or that attempt fails.

use std::fs;
use std::time::Duration;

use anyhow::Context as _;
use pgha_core::restore::BackupKind;
use pgha_host::files;

use super::attempt::{self, Expire};
use super::report::{Progress, log, log_failure};
use super::settings::{Repository, Settings};
use super::source::{self, Source};
use super::{leftovers, retention, site, state};
use crate::archive::info::Pgbackrest;
use crate::archive::marker::Marker;
use crate::archive::s3::owner;

/// Waits for a backup that is running. The first one after the site's promotion is a full one.
pub(super) async fn take(
    settings: &Settings,
    repository: &Repository,
    kind: BackupKind,
    progress: &Progress,
) -> anyhow::Result<()> {
    let lock = state::open(&settings.run_dir.join(state::BACKUP_LOCK))?;
    lock.lock().context("cannot wait for the running backup")?;
    let primary = Box::pin(source::primary(settings)).await;
    let kind = Box::pin(site::awaits_full_backup(settings, repository.number)).await.map_or(kind, |_| BackupKind::Full);
    let suspension = Box::pin(retention::why_suspended(settings, repository.number, primary)).await;
    if let Some(why) = suspension {
        log(format_args!("repo{}: this backup expires nothing, because {why}", repository.number));
    }
    let job = Job { settings, repository: repository.number, kind, expires: suspension.is_none(), progress };
    let outcome = Box::pin(job.run(primary)).await;
    match &outcome {
        Ok(Expire::Skipped) => {}
        Ok(expire) => log_failure("record the result of the expire", job.record(*expire).await),
        Err(_) => log_failure("remove incomplete backups", leftovers::remove_if_full(settings, repository)),
    }
    outcome.map(drop)
}

struct Job<'a> {
    settings: &'a Settings,
    repository: u32,
    kind: BackupKind,
    expires: bool,
    progress: &'a Progress,
}

impl<'a> Job<'a> {
    async fn run(&self, mut primary: Option<Source<'a>>) -> anyhow::Result<Expire> {
        let report = |error: &anyhow::Error| self.progress.write(format_args!("error {error:#}"));
        if let Some(leader) = primary
            && let Some(standby) = source::standby(self.settings).await
        {
            log(format_args!("backing up from the standby {}", standby.name));
            self.progress.write(format_args!("start {} {}", self.repository, standby.name));
            if let Ok(expire) = self.attempt(&[leader, standby]).await.inspect_err(report) {
                return Ok(expire);
            }
            primary = source::primary(self.settings).await;
        }
        log("backing up from the primary");
        self.progress.write(format_args!("start {}", self.repository));
        self.attempt(primary.as_slice()).await.inspect_err(report)
    }

    /// `members` are the primary and perhaps a standby. Without any, pgBackRest searches for the primary itself.
    async fn attempt(&self, members: &[Source<'_>]) -> anyhow::Result<Expire> {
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
        let outcome = loop {
            let mut command = Pgbackrest { stanza, config }.command();
            command.arg(format!("--repo={}", self.repository)).arg(format!("--type={}", self.kind.as_str()));
            // A full backup resumes by size and time, even across a restore, and would keep pages of the abandoned timeline.
            command.arg("--no-resume");
            command.args(members.get(1).map(|_| "--backup-standby"));
            command.args((!self.expires).then_some("--no-expire-auto"));
            if let Some(outcome) = attempt::run(command, self.progress).await.transpose() {
                break outcome;
            }
            log("waiting for the backup of another archive host");
            // Two hosts that start together can lock each other out.
            tokio::time::sleep(Duration::from_millis(rand::random_range(1000..8000))).await;
        };
        log_failure("remove the backup's configuration", files::remove(&narrowed).map_err(Into::into));
        outcome
    }

    async fn record(&self, expire: Expire) -> anyhow::Result<()> {
        let pgbackrest = self.settings.pgbackrest();
        let existing = Marker::list(pgbackrest, self.repository).await?;
        Marker::Unexpired.set(pgbackrest, self.repository, &existing, expire == Expire::Failed).await
    }
}
