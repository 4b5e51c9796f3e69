//! The archive host's settings. Its units read them from `/etc/pgbackrest/backup.env` into the environment.

use std::path::PathBuf;
use std::{env, fs};

use anyhow::{Context as _, bail, ensure};
use jiff::civil::Weekday;
use pgha_core::pgbackrest::Stanza;
use pgha_core::restore::BackupKind;
use pgha_postgres::archive::backup_lock;
use pgha_postgres::archive::info::Pgbackrest;

#[derive(Debug)]
pub(super) struct Settings {
    pub(super) config: PathBuf,
    pub(super) stanza: String,
    /// pgBackRest's `lock-path`.
    pub(super) run_dir: PathBuf,
    pub(super) repositories: Vec<Repository>,
    pub(super) full_on: Vec<Weekday>,
    /// Overrides `full_on`.
    pub(super) kind: Option<BackupKind>,
    /// Whether old backups are expired after a new one.
    pub(super) expires: bool,
    /// In the order of the `pgN` options.
    pub(super) agents: Vec<Agent>,
    /// The cluster has another site or a source.
    pub(super) has_site: bool,
}

#[derive(Debug)]
pub(super) struct Repository {
    pub(super) number: u32,
    /// `None` for S3.
    pub(super) directory: Option<PathBuf>,
}

#[derive(Debug)]
pub(super) struct Agent {
    pub(super) name: String,
    pub(super) address: String,
}

impl Settings {
    pub(super) fn load() -> anyhow::Result<Self> {
        Self::read().context("cannot use the settings of /etc/pgbackrest/backup.env, which pgha-install writes")
    }

    fn read() -> anyhow::Result<Self> {
        let config = PathBuf::from(env::var("CONFIG").context("CONFIG")?);
        let text = fs::read_to_string(&config).with_context(|| format!("cannot read {}", config.display()))?;
        let run_dir = backup_lock::directory(&text);
        let repositories = list("REPOSITORIES", |word| {
            let (number, place) = word.split_once('=')?;
            Some(Repository { number: number.parse().ok()?, directory: (place != "s3").then(|| place.into()) })
        })?;
        ensure!(!repositories.is_empty(), "REPOSITORIES is empty");
        Ok(Self {
            stanza: env::var("STANZA").context("STANZA")?,
            run_dir: run_dir.with_context(|| format!("{} has no lock-path", config.display()))?.into(),
            config,
            repositories,
            full_on: list("FULL_ON", |day| Weekday::from_monday_one_offset(day.parse().ok()?).ok())?,
            kind: list("BACKUP_TYPE", |word| serde_json::from_value::<BackupKind>(word.into()).ok())?.pop(),
            expires: !env::var("PGBACKREST_EXPIRE_AUTO").is_ok_and(|value| value == "n"),
            has_site: env::var("SITE").is_ok_and(|value| value == "yes"),
            agents: list("AGENTS", |word| {
                word.split_once('=').map(|(name, address)| Agent { name: name.to_owned(), address: address.to_owned() })
            })?,
        })
    }

    pub(super) fn pgbackrest(&self) -> Pgbackrest<'_> {
        Pgbackrest { stanza: &self.stanza, config: &self.config }
    }

    /// The contents of one repository. Fails if it cannot be read.
    pub(super) async fn info(&self, repository: u32) -> anyhow::Result<Stanza> {
        let stanza = self.pgbackrest().info(&[&format!("--repo={repository}")]).await?;
        if let Some(why) = stanza.repo.iter().find_map(|repo| repo.error()?.lines().next()) {
            bail!("the repository cannot be read: {why}");
        }
        Ok(stanza)
    }
}

/// The words of a variable; none if it is not set.
fn list<T>(name: &str, parse: impl Fn(&str) -> Option<T>) -> anyhow::Result<Vec<T>> {
    let value = env::var(name).unwrap_or_default();
    value.split_whitespace().map(|word| parse(word).with_context(|| format!("invalid `{word}` in {name}"))).collect()
}
