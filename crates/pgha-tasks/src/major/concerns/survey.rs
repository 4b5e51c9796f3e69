//! `pgha-agent major check`: the concerns that the running server's catalogs show.

use std::path::Path;

use anyhow::ensure;
use pgha_core::config::{Config, Postgres};
use pgha_core::postgres::version::PgVersion;
use pgha_core::upgrade::Concern;

use super::{collations, concern, replication, settings, sql};

pub(crate) async fn check(config: &Config, to: PgVersion, bin_dir: &Path) -> anyhow::Result<Vec<Concern>> {
    let mut concerns = incompatibilities(config, to, bin_dir).await?;
    concerns.extend(replication::check(config).await?);
    if sql::names(config, "postgres", "SELECT current_setting('track_commit_timestamp') AS name").await? == ["on"] {
        concerns.push(concern::note("pg_upgrade does not keep the commit timestamps of existing rows".to_owned()));
    }
    for database in sql::databases(config).await? {
        for index in collations::text_search(config, &database, config.postgres.version, to).await? {
            concerns.push(concern::note(format!(
                "PostgreSQL {to} can split or stem words differently; {} is rebuilt after the upgrade",
                index.subject()
            )));
        }
    }
    Ok(concern::sorted(concerns))
}

/// What the new version rejects on this host. All of it blocks the upgrade.
pub(crate) async fn incompatibilities(config: &Config, to: PgVersion, bin_dir: &Path) -> anyhow::Result<Vec<Concern>> {
    let (name, from) = (&config.name, config.postgres.version);
    ensure!(to.major() > from.major(), "{name} runs PostgreSQL {from}, so {to} is no upgrade; choose a later version");
    let new = Postgres { version: to, bin_dir: bin_dir.to_owned(), ..config.postgres.clone() };
    let all = settings::read(config).await?;
    let mut concerns = settings::check(config, &new, &all);
    concerns.extend(settings::check_hba(config, to)?);
    Ok(concerns)
}
