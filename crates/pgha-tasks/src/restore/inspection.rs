//! Lists what in a copy at its target needs the operator's attention, with what to do about it.

use pgha_core::config::Config;
use pgha_core::restore::Backup;
use pgha_postgres::archive::info::Pgbackrest;
use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::relations;

use super::server;

/// How many objects a warning names.
const NAMED: usize = 20;

/// A kind of object, a query for their names, and the advice.
type Check = (&'static str, &'static str, &'static str);

const OF_CLUSTER: [Check; 3] = [
    (
        "invalid databases",
        "SELECT quote_ident(datname) FROM pg_database WHERE datconnlimit = -2",
        "Their DROP DATABASE began before the target. To get them back, restore to an earlier time",
    ),
    (
        "tablespaces without a directory",
        "SELECT quote_ident(spcname) FROM pg_tablespace WHERE spcname !~ '^pg_' \
            AND NOT EXISTS (SELECT FROM pg_ls_dir('pg_tblspc/' || oid, true, false))",
        "Drop and recreate them, or restore to an earlier time",
    ),
    (
        "enabled subscriptions",
        "SELECT quote_ident(subname) FROM pg_subscription WHERE subenabled",
        "Their publishers do not resend the changes since the target. In a restored cluster, resynchronize their tables",
    ),
];

const OF_DATABASE: [Check; 3] = [
    (
        "unlogged tables",
        "SELECT oid::regclass::text FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r'",
        "Backups do not hold their rows, so they are empty",
    ),
    (
        "invalid indexes",
        "SELECT indexrelid::regclass::text FROM pg_index WHERE NOT indisvalid",
        "Their creation or removal was unfinished, and queries do not use them. In a restored cluster, drop and recreate them",
    ),
    (
        "partitions that are being detached",
        "SELECT inhrelid::regclass::text FROM pg_inherits WHERE inhdetachpending",
        "Queries on the parent omit their rows. Restore to an earlier time, or run DETACH PARTITION with FINALIZE",
    ),
];

const DATABASES: &str = "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2";

/// A database that cannot be read is a warning too: the operator may need only the others. A copy for `only` one
/// database leaves the rest of the cluster as it is.
pub(super) async fn warnings(config: &Config, backup: &Backup, only: Option<&str>) -> Vec<String> {
    let mut warnings = Vec::new();
    if backup.has_page_errors {
        let what =
            damage(config, backup).await.unwrap_or_else(|error| format!("files that cannot be listed ({error:#})"));
        warnings.push(format!(
            "the backup {} has page checksum errors in {what}. Reading such a page fails unless the WAL has replaced it: \
             reindex an index, and restore a table from an earlier backup",
            backup.label
        ));
    }
    let mut connection = server::connect(config);
    if only.is_none() {
        run(&mut connection, &OF_CLUSTER, "the copy", &mut warnings).await;
    }
    match names(&mut connection, DATABASES).await {
        Ok(databases) => {
            for database in databases.into_iter().filter(|name| only.is_none_or(|only| only == name)) {
                let place = format!("the copy's database {database}");
                run(&mut server::connect_to(config, &database), &OF_DATABASE, &place, &mut warnings).await;
            }
        }
        Err(error) => warnings.push(format!("the copy's databases cannot be listed: {error:#}")),
    }
    warnings
}

async fn damage(config: &Config, backup: &Backup) -> anyhow::Result<String> {
    let files = Pgbackrest::of(config)?.damaged_files(backup.repository, &backup.label).await?;
    Ok(relations::describe(&server::as_member(config), &files).await.join(", "))
}

async fn run(connection: &mut Connection, checks: &[Check], place: &str, warnings: &mut Vec<String>) {
    for (kind, query, advice) in checks {
        match names(connection, query).await {
            Ok(found) if found.is_empty() => {}
            Ok(mut found) => {
                if found.len() > NAMED {
                    let more = found.split_off(NAMED).len();
                    found.push(format!("and {more} more"));
                }
                warnings.push(format!("{place} has {kind}: {}. {advice}", found.join(", ")));
            }
            Err(error) => {
                warnings.push(format!("{place} cannot be read: {error:#}"));
                return;
            }
        }
    }
}

async fn names(connection: &mut Connection, query: &str) -> anyhow::Result<Vec<String>> {
    server::json(connection, &format!("SELECT to_json(ARRAY({query} ORDER BY 1))")).await
}
