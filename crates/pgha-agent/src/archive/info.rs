//! Runs pgBackRest for the cluster's stanza, and reads the output of `pgbackrest info`.

use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use anyhow::{Context as _, bail};
use pgha_core::config::{Archive, Config};
use pgha_core::restore::{BackupKind, Cause, Refusal};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::process::Command;

/// pgBackRest itself gives up on an unreachable host after two minutes.
const TIMEOUT: Duration = Duration::from_secs(150);

/// Since version 2.53, pgBackRest prints errors and warnings on standard output by default.
pub(crate) const ERRORS_TO_STDERR: &str = "--log-level-stderr=warn";

/// The status of an unreadable repository (`INFO_STANZA_STATUS_CODE_OTHER`). Other codes mean that the stanza is
/// missing or has no backups.
const UNREADABLE: u32 = 99;

/// pgBackRest with its configuration file and stanza.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Pgbackrest<'a> {
    pub(crate) stanza: &'a str,
    pub(crate) config: &'a Path,
}

impl<'a> Pgbackrest<'a> {
    pub(crate) fn of(config: &'a Config) -> Result<Self, Refusal> {
        let what = match &config.archive {
            Some(Archive::Pgbackrest { stanza, config }) => return Ok(Self { stanza, config }),
            Some(Archive::Directory { .. }) => "archives to a directory, where pgha takes no backups",
            None => "has no archive",
        };
        let message = format!("the cluster {what}; a restore needs a pgBackRest repository");
        Err(Refusal::new(Cause::NoRepository, message))
    }

    pub(crate) fn command(self) -> Command {
        let mut command = Command::new("pgbackrest");
        command.arg(format!("--config={}", self.config.display())).arg(format!("--stanza={}", self.stanza));
        command.current_dir("/").stdin(std::process::Stdio::null()).kill_on_drop(true);
        command
    }

    /// The output of a short command.
    pub(crate) async fn output(self, arguments: &[&str]) -> anyhow::Result<Vec<u8>> {
        self.output_within(TIMEOUT, arguments).await
    }

    pub(super) async fn output_within(self, timeout: Duration, arguments: &[&str]) -> anyhow::Result<Vec<u8>> {
        let ended = tokio::time::timeout(timeout, self.command().arg(ERRORS_TO_STDERR).args(arguments).output()).await;
        let Output { status, stdout, stderr } =
            ended.context("pgbackrest timed out")?.context("cannot run pgbackrest")?;
        if !status.success() {
            bail!("pgbackrest: {}", String::from_utf8_lossy(&stderr).trim());
        }
        Ok(stdout)
    }

    /// The result is empty if the stanza does not exist yet.
    pub(crate) async fn info(self, options: &[&str]) -> anyhow::Result<Stanza> {
        Stanza::parse(&self.output(&[options, &["--output=json", "info"]].concat()).await?)
    }
}

/// Parses pgBackRest's JSON. With a wrong passphrase, it quotes undecrypted bytes as they are.
pub(super) fn parse_json<T: DeserializeOwned>(output: &[u8]) -> anyhow::Result<T> {
    let text = String::from_utf8_lossy(output).replace(char::is_control, " ");
    serde_json::from_str(&text).context("cannot read the output of pgbackrest")
}

/// A stanza in the output of `pgbackrest info --output=json`.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Stanza {
    /// For each repository, one for each database that had this name, the newest last.
    archive: Vec<Wal>,
    backup: Vec<Entry>,
    #[serde(default)]
    db: Vec<Identity>,
    pub(super) repo: Vec<Repo>,
    status: Status,
}

impl Stanza {
    pub(super) fn parse(output: &[u8]) -> anyhow::Result<Self> {
        Ok(parse_json::<Vec<Self>>(output)?.into_iter().next().unwrap_or_default())
    }

    /// The numbers of its repositories, in ascending order.
    pub(crate) fn repositories(&self) -> Vec<u32> {
        self.repo.iter().map(|repo| repo.key).collect()
    }

    /// The system identifiers of all databases that have had this name.
    pub(super) fn system_ids(&self) -> Vec<u64> {
        self.db.iter().map(|identity| identity.system_id).collect()
    }

    /// The WAL of the newest database in a repository.
    pub(super) fn wal(&self, repository: u32) -> Option<&Wal> {
        self.archive.iter().rfind(|wal| wal.database.repository == repository)
    }

    /// Oldest first.
    pub(super) fn backups(&self, repository: u32) -> impl Iterator<Item = &Entry> {
        self.backup.iter().filter(move |backup| backup.database.repository == repository)
    }

    pub(super) fn is_backing_up(&self) -> bool {
        self.status.lock.as_ref().is_some_and(|lock| lock.backup.held)
    }

    /// The tablespaces of the backup that `--set` names.
    pub(crate) fn into_tablespaces(self) -> Vec<Tablespace> {
        self.backup.into_iter().filter_map(|backup| backup.tablespace).flatten().collect()
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Repo {
    pub(super) key: u32,
    status: Status,
}

impl Repo {
    /// Why it cannot be read.
    pub(super) fn error(&self) -> Option<&str> {
        (self.status.code == UNREADABLE).then_some(&self.status.message)
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Wal {
    /// The name of its directory.
    pub(super) id: String,
    pub(super) database: Database,
    pub(super) min: Option<String>,
    pub(super) max: Option<String>,
}

#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Database {
    id: u32,
    #[serde(rename = "repo-key")]
    repository: u32,
}

#[derive(Debug, Deserialize)]
struct Identity {
    #[serde(rename = "system-id")]
    system_id: u64,
}

/// A backup.
#[derive(Debug, Deserialize)]
pub(super) struct Entry {
    pub(super) label: String,
    #[serde(rename = "type")]
    pub(super) kind: BackupKind,
    pub(super) database: Database,
    /// Segment names.
    pub(super) archive: Range<String>,
    pub(super) lsn: Option<Range<String>>,
    /// In Unix time.
    pub(super) timestamp: Range<i64>,
    pub(super) info: Sizes,
    /// Unknown if PostgreSQL has no checksums.
    pub(super) error: Option<bool>,
    tablespace: Option<Vec<Tablespace>>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Range<T> {
    pub(super) start: T,
    pub(super) stop: T,
}

#[derive(Debug, Deserialize)]
pub(super) struct Sizes {
    pub(super) size: u64,
    pub(super) repository: Stored,
}

#[derive(Debug, Deserialize)]
pub(super) struct Stored {
    pub(super) delta: u64,
}

/// A tablespace in a backup.
#[derive(Debug, Deserialize)]
pub(crate) struct Tablespace {
    pub(crate) oid: u32,
    pub(crate) destination: PathBuf,
}

#[derive(Debug, Default, Deserialize)]
struct Status {
    code: u32,
    message: String,
    lock: Option<Locks>,
}

#[derive(Debug, Deserialize)]
struct Locks {
    backup: Lock,
}

#[derive(Debug, Deserialize)]
struct Lock {
    held: bool,
}
