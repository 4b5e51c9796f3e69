//! A copy for one database. pgBackRest restores the files of the backup's other databases as sparse files of zeros.

use pgha_core::config::Config;
use pgha_core::restore::{Backup, Request};
use pgha_postgres::archive::info::Pgbackrest;
use pgha_postgres::system::directory::size;
use postgres_protocol::escape::escape_literal;

use super::server;

/// `FirstNormalObjectId`. pgBackRest always restores the databases below it.
const FIRST_NORMAL_OID: u32 = 16384;

/// The OIDs of a backup's databases, except the built-in ones.
#[derive(Debug)]
pub(super) struct Partial {
    pub(super) included: u32,
    skipped: Vec<u32>,
}

impl Partial {
    /// `None` if all are needed. A database that the backup lacks may have been cloned from any other, or renamed.
    pub(super) async fn of(config: &Config, request: &Request, backup: &Backup) -> anyhow::Result<Option<Self>> {
        let Some(name) = &request.database else { return Ok(None) };
        let (repository, set) = (format!("--repo={}", backup.repository), format!("--set={}", backup.label));
        let mut databases = Pgbackrest::of(config)?.info(&[&repository, &set]).await?.into_databases();
        databases.retain(|it| it.oid >= FIRST_NORMAL_OID);
        let Some(index) = databases.iter().position(|it| it.name == *name) else { return Ok(None) };
        let included = databases.swap_remove(index).oid;
        Ok(Some(Self { included, skipped: databases.iter().map(|it| it.oid).collect() }))
    }

    /// About how much of the backup is not restored, judging by the member's own data.
    pub(super) fn skipped_bytes(&self, config: &Config) -> u64 {
        self.skipped.iter().map(|oid| size(&config.postgres.data_dir.join(format!("base/{oid}")))).sum()
    }

    /// Whether the requested name belongs to another database at the target than in the backup.
    pub(super) async fn is_superseded(&self, config: &Config, request: &Request) -> anyhow::Result<bool> {
        let name = escape_literal(request.database.as_deref().unwrap_or_default());
        let query = format!(
            "SELECT to_json(EXISTS (SELECT FROM pg_database WHERE datname = {name} AND oid <> {}))",
            self.included
        );
        server::json(&mut server::connect(config), &query).await
    }
}
