//! Checks that this member can use the archive, which it needs as soon as it is promoted, and on the primary that the newest
//! backup of each repository can be restored.
//!
//! `pgbackrest info` shows WAL that is missing at either end of the archive. Gaps and missing backup files are found on the
//! repository's host by `pgha-agent backup check`, which leaves a marker file in the repository and starts a new backup.

use std::path::Path;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use nix::unistd::{AccessFlags, access};
use pgha_core::config::Archive;
use pgha_core::diagnostics::finding::Finding;
use pgha_postgres::archive::backfill;
use pgha_postgres::archive::info::Pgbackrest;
use pgha_postgres::archive::marker::Marker;
use pgha_postgres::archive::pgbackrest::{self, Contents};
use pgha_postgres::archive::site_state::SiteState;
use pgha_postgres::archive::usable::{self, Usable};
use pgha_postgres::requeue::current_history;
use tokio::sync::watch;

use super::roles::CheckScope;
use crate::context::Context;
use crate::state::disk_trend::Space;

/// Between two checks.
const PAUSE: Duration = Duration::from_secs(40);

/// The same while there is a problem, to confirm it and to see it end.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

/// A problem that ends sooner is a restart of the repository's server.
const BRIEF: Duration = Duration::from_secs(10);

/// The installer creates the stanza and starts the first backup after the members have started.
const INSTALLATION: Duration = Duration::from_secs(120);

/// The archive host notices a site's promotion within two minutes, and then takes its first backup.
const PROMOTION: Duration = Duration::from_secs(600);

/// How soon a repository that is back gets the WAL that it has missed. A backup may be waiting for it.
const BACKFILL_INTERVAL: Duration = Duration::from_secs(2);

/// The archive check measures a repository every two minutes, but not during a backup, whose growth therefore shows late.
const BACKUP_SHOWS_SECONDS: i64 = 300;

const SKIPPED: &str = "it gets no WAL, because it responds too slowly or its stanza is that of another database; after a \
                       major upgrade, run `pgha-install upgrade --major` again";

const REJECTING: &str = "it does not accept WAL, as when its disk is full; PostgreSQL's log has the error";

/// A finding, and how long it must last before it is reported.
type Problem = (Finding, Duration);

/// Runs until the findings have no reader.
pub(super) async fn watch(
    context: &Context,
    mut scope: watch::Receiver<CheckScope>,
    findings: &watch::Sender<Vec<Finding>>,
) {
    let Some(archive) = &context.config.archive else { return };
    let mut known: Option<(Problem, Instant)> = None;
    while !findings.is_closed() {
        let (begun, is_primary) = (Instant::now(), *scope.borrow() != CheckScope::None);
        if !is_primary {
            context.measurements.withdraw_repositories();
        }
        let problem = match archive {
            _ if context.conf.is_archive_suspended() => None,
            Archive::Pgbackrest { stanza, config } => check_repositories(context, stanza, config, is_primary).await,
            Archive::Directory { path } => check_directory(path).await,
        };
        let same = |new: &Problem| known.as_ref().filter(|(old, _)| (old.0.code(), old.1) == (new.0.code(), new.1));
        let since = problem.as_ref().and_then(same).map_or(begun, |(_, since)| *since);
        known = problem.map(|problem| (problem, since));
        let lasting = known.iter().filter(|((_, grace), since)| since.elapsed() >= *grace);
        findings.send_replace(lasting.map(|((finding, _), _)| finding.clone()).collect());
        let pause = if known.is_some() { RECHECK_INTERVAL } else { PAUSE };
        let _ = tokio::time::timeout(pause, scope.wait_for(|scope| (*scope != CheckScope::None) != is_primary)).await;
    }
}

/// Runs the backfill on the primary once no repository is skipped any more. The former primary may have skipped one, too,
/// and a new configuration may bring one back.
pub(super) async fn catch_up(context: &Context, mut scope: watch::Receiver<CheckScope>) {
    let Some(usable) = Usable::of(&context.config) else { return };
    while scope.wait_for(|scope| *scope != CheckScope::None).await.is_ok() {
        let (mut due, mut configured) = (None::<Instant>, None);
        let term = async {
            loop {
                tokio::time::sleep(BACKFILL_INTERVAL).await;
                if usable.skips_any() || context.conf.is_archive_suspended() {
                    continue;
                }
                let written = Some(usable.config.metadata().and_then(|file| file.modified()).ok());
                let is_new = std::mem::replace(&mut configured, written) != written;
                if usable.take_record() || is_new {
                    due = Some(Instant::now());
                }
                if due.take_if(|due| *due <= Instant::now()).is_some()
                    && usable::configured(usable.config).len() > 1
                    && let Err(error) = Box::pin(backfill::run(&context.config, usable)).await
                {
                    tracing::warn!("cannot give a repository the WAL that it has missed: {error:#}");
                    due = Some(Instant::now() + PAUSE);
                }
            }
        };
        tokio::select! {
            () = term => {}
            _ = scope.wait_for(|scope| *scope == CheckScope::None) => {}
        }
    }
}

async fn check_directory(path: &Path) -> Option<Problem> {
    let directory = path.to_owned();
    let allowed = tokio::task::spawn_blocking(move || access(&directory, AccessFlags::W_OK | AccessFlags::X_OK));
    let why = format!("cannot write to {}: {}", path.display(), allowed.await.ok()?.err()?.desc());
    Some((Finding::RepositoryUnusable { why }, BRIEF))
}

/// The first problem of any repository.
async fn check_repositories(context: &Context, stanza: &str, config: &Path, is_primary: bool) -> Option<Problem> {
    // Further lines count retries, and a finding's text must not change while it lasts.
    let unusable = |why: String, grace| {
        Some((Finding::RepositoryUnusable { why: why.lines().next().unwrap_or_default().to_owned() }, grace))
    };
    let empty = format!("with {}, pgBackRest finds neither WAL nor backups of the stanza {stanza}", config.display());
    // A site that has never had the primary has nothing in its repositories.
    let may_be_empty = SiteState::Standby.holds(&context.config);
    let mut repositories = match pgbackrest::look_each(stanza, config).await {
        Ok(repositories) if repositories.is_empty() && !may_be_empty => return unusable(empty, INSTALLATION),
        Ok(repositories) => repositories,
        Err(error) => return unusable(format!("{error:#}"), BRIEF),
    };
    let is_alone = repositories.len() == 1;
    let usable = Usable { config, directory: &context.config.run_dir };
    let (skipped, rejecting) = (usable.skipped(), usable.rejecting().filter(|_| is_primary && !is_alone));
    // An unreadable repository gets no WAL, so it comes first.
    repositories.sort_by_key(|(_, contents)| contents.is_ok());
    // It must not hide a worse problem of the next repository.
    let mut unexpired = None;
    for (number, contents) in repositories {
        let name = if is_alone { String::new() } else { format!("repo{number}: ") };
        let problem = match contents {
            Err(error) => unusable(format!("{name}{error:#}"), BRIEF),
            Ok(contents) if contents == Contents::default() && !may_be_empty => {
                unusable(format!("{name}{empty}"), INSTALLATION)
            }
            Ok(_) if rejecting == Some(number) => unusable(format!("{name}{REJECTING}"), BRIEF),
            Ok(_) if skipped.contains(&number) && !may_be_empty => unusable(format!("{name}{SKIPPED}"), INSTALLATION),
            Ok(contents) if is_primary => {
                if let Err(error) = current_history::requeue_if_missing(context, number).await {
                    tracing::debug!(%error, repository = number, "cannot check for the history file");
                }
                let markers = Marker::list(Pgbackrest { stanza, config }, number).await.unwrap_or_default();
                if let Some(&Marker::Space { size, available }) = markers.iter().find(|it| it.is_space()) {
                    let host =
                        pgbackrest::remote_host(config, number).unwrap_or_else(|| context.config.name.to_string());
                    let since = Timestamp::now().as_second() - BACKUP_SHOWS_SECONDS;
                    let has_new_backup = contents.backups.last().is_some_and(|it| it.ended.as_second() > since);
                    context.measurements.record_repository(number, host, Space { size, available }, has_new_backup);
                }
                if markers.contains(&Marker::Unexpired) {
                    unexpired = Some((Finding::ExpireFailed { repository: number }, Duration::ZERO));
                }
                let is_first = contents.backups.is_empty() && context.conf.has_site();
                judge(&contents, &markers).map(|(finding, grace)| (finding, if is_first { PROMOTION } else { grace }))
            }
            Ok(_) => None,
        };
        if problem.is_some() {
            return problem;
        }
    }
    unexpired
}

fn judge(contents: &Contents, markers: &[Marker]) -> Option<Problem> {
    let Some(backup) = contents.backups.last() else {
        return (!contents.is_begun).then(|| (Finding::BackupLate { last: "none".to_owned() }, PAUSE));
    };
    // A marker of an older backup is removed at the next check.
    let marked = markers.iter().find_map(|marker| match marker {
        Marker::Unrestorable { label, missing } if *label == backup.label => Some(missing),
        _ => None,
    });
    let archived = contents.oldest.as_ref().zip(contents.newest.as_ref());
    let has_start = archived.is_some_and(|(oldest, newest)| (oldest..=newest).contains(&&backup.start));
    let missing = if has_start { marked? } else { &backup.start };
    Some((Finding::BackupUnrestorable { label: backup.label.clone(), missing: missing.clone() }, Duration::ZERO))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pgha_postgres::archive::pgbackrest::Backup;

    #[test]
    fn what_the_newest_backup_lacks_is_named() {
        let segment = |number: u32| format!("00000001{number:016X}");
        let backup = Backup { label: "2F".to_owned(), start: segment(5), ended: Timestamp::MIN, is_damaged: false };
        let missing = |oldest: u32, newest: u32, markers: &str| {
            let (oldest, newest) = (Some(segment(oldest)), Some(segment(newest)));
            let markers: Vec<_> = markers.lines().filter_map(Marker::parse).collect();
            match judge(&Contents { backups: vec![backup.clone()], oldest, newest, is_begun: false }, &markers) {
                Some((Finding::BackupUnrestorable { missing, .. }, _)) => Some(missing),
                _ => None,
            }
        };
        assert_eq!(missing(5, 9, "pgha-unrestorable.1F.x\n"), None);
        assert_eq!(missing(6, 9, ""), Some(segment(5)));
        assert_eq!(missing(1, 4, ""), Some(segment(5)));
        assert_eq!(missing(1, 9, "pgha-unrestorable.2F.00000002.history\n").unwrap(), "00000002.history");
        assert_eq!(judge(&Contents::default(), &[]).unwrap().0.code(), "backup_late");
        assert_eq!(judge(&Contents { is_begun: true, ..Contents::default() }, &[]), None);
    }
}
