//! `POST /pgha/backup` and `GET /pgha/backup?id=ID`: asks the archive host for a backup, and reports its progress.
//!
//! pgBackRest takes backups on the archive host, where no agent need run. Its TLS server already authenticates the
//! members, so requests and progress logs are files in a directory there that pgBackRest treats as a repository.
//! `pgha-backup-request.path` watches that directory.

use std::path::PathBuf;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use pgha_core::config::Archive;
use pgha_core::pgbackrest::LogLine;
use pgha_core::wire::rest::{BackupBody, BackupId, BackupStatus};
use serde::Deserialize;
use tokio::process::Command;
use tokio::sync::Mutex;

use super::api::{Answer, Api, Refusal, json};
use crate::archive::site_state::needs_primary;
use crate::system::command;

/// The pgBackRest configuration that leads to the directory. The installer puts it beside the main one.
const CONFIG: &str = "backup-requests.conf";
const TIMEOUT: Duration = Duration::from_secs(20);

/// Reading the progress needs no password, so concurrent requests must not start any number of processes.
static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());

#[derive(Deserialize)]
pub(super) struct Parameters {
    id: BackupId,
}

pub(super) async fn request(State(api): State<Api>, body: Bytes) -> Answer {
    let body = if body.is_empty() { BackupBody::default() } else { BackupBody::parse(&body).map_err(Refusal::bad)? };
    let directory = RequestDirectory::of(&api)?;
    if let Some(why) = needs_primary(&api.context.config, "a backup") {
        return Err(Refusal(StatusCode::PRECONDITION_FAILED, why));
    }
    let id = BackupId(jiff::Timestamp::now().as_microsecond().unsigned_abs());
    directory.run(&["repo-put", &format!("{id}.{}.request", if body.full { "full" } else { "diff" })]).await?;
    tracing::info!(%id, full = body.full, "requested a backup from the archive host");
    Ok(json(&BackupStatus::from_log(id, "")))
}

pub(super) async fn status(State(api): State<Api>, Query(Parameters { id }): Query<Parameters>) -> Answer {
    let directory = RequestDirectory::of(&api)?;
    let _turn = ONE_AT_A_TIME.lock().await;
    let (files, log) = (directory.run(&[&format!("--filter=^{id}\\."), "repo-ls"]).await?, format!("{id}.log"));
    if files.is_empty() {
        let why = format!("the archive host has no backup request {id}: it forgets them after a week and at a reboot");
        return Err(Refusal(StatusCode::NOT_FOUND, why));
    }
    let is_started = files.lines().any(|file| file == log);
    let log = if is_started { directory.run(&["repo-get", &log]).await? } else { String::new() };
    Ok(json(&BackupStatus::from_log(id, &log)))
}

/// The directory of requests on the archive host.
struct RequestDirectory<'a> {
    stanza: &'a str,
    config: PathBuf,
}

impl<'a> RequestDirectory<'a> {
    fn of(api: &'a Api) -> Result<Self, Refusal> {
        let Some(Archive::Pgbackrest { stanza, config }) = &api.context.config.archive else {
            let why = "pgha takes backups only with pgBackRest: with a directory archive, use pg_basebackup";
            return Err(Refusal(StatusCode::PRECONDITION_FAILED, why.to_owned()));
        };
        if api.context.conf.is_archive_suspended() {
            let why = "the archive is suspended on this member by a major upgrade";
            return Err(Refusal(StatusCode::PRECONDITION_FAILED, why.to_owned()));
        }
        Ok(Self { stanza, config: config.with_file_name(CONFIG) })
    }

    /// Runs a `repo-*` command of pgBackRest and returns its output.
    async fn run(&self, arguments: &[&str]) -> Result<String, Refusal> {
        let failed = |cause: &str| {
            Refusal::unavailable(format_args!(
                "cannot reach the archive host: {cause}; check `systemctl status pgha-pgbackrest` there"
            ))
        };
        let mut command = Command::new("pgbackrest");
        command.arg(format!("--config={}", self.config.display())).arg(format!("--stanza={}", self.stanza));
        command.args(arguments).current_dir("/");
        let output = command::output(command, TIMEOUT).await.map_err(|error| failed(&error.to_string()))?;
        let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        if output.status.success() {
            return Ok(stdout.into_owned());
        }
        let error = stderr.lines().chain(stdout.lines()).find_map(|line| LogLine::parse(line).error());
        Err(failed(error.unwrap_or("pgbackrest has failed")))
    }
}
