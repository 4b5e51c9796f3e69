//! The first planner statistics of an upgraded cluster: a sample of 300 rows from each table, the largest tables first.
//!
//! The planner knows a table's size without statistics, so a wrong plan for a small one costs little.

use std::cmp::Reverse;
use std::num::NonZero;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::try_join_all;
use pgha_core::config::Postgres;
use pgha_postgres::client::connector::TEMPLATE;
use pgha_postgres::client::error::QueryError;
use pgha_postgres::client::session;
use serde::Deserialize;
use tokio::net::UnixStream;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

/// How long clients wait for them. A standby starts meanwhile, which takes about as long.
pub(super) const BUDGET: Duration = Duration::from_secs(1);

/// Each table is a transaction, whose loss would only lose statistics. Event triggers do not fire for a replica.
const SETTINGS: &str = "-c statement_timeout=0 -c default_statistics_target=1 -c vacuum_cost_delay=0 \
    -c synchronous_commit=off -c session_replication_role=replica";
const MOST_SESSIONS: usize = 8;

const DATABASES: &str = "SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2";

/// The users' tables, with the size of the first file, which needs no lock. A parent ranks as a small table. Parents of foreign
/// tables are left out, so that no other server is waited for.
const TABLES: &str = "
WITH RECURSIVE remote(id) AS (SELECT ftrelid FROM pg_foreign_table UNION SELECT inhparent FROM pg_inherits, remote WHERE inhrelid = id)
SELECT oid::int8, oid::regclass AS name, relkind = 'p' AS is_partitioned,
       oid IN (SELECT attrelid FROM pg_attribute WHERE attstattarget > 1 UNION SELECT stxrelid FROM pg_statistic_ext
               UNION SELECT indrelid FROM pg_index WHERE indexprs IS NOT NULL) AS may_be_slow,
       greatest((pg_stat_file(pg_relation_filepath(oid), true)).size, relhassubclass::int * 1000000) AS bytes
  FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'm', 'p') AND relpersistence <> 't' AND oid NOT IN (TABLE remote)";
/// Without `ONLY`, a partitioned partition is analyzed with its parent.
const TOPMOST: &str = "NOT (relkind = 'p' AND relispartition)";
const UNANALYZED: &str = "reltuples <> 0 AND oid NOT IN (SELECT DISTINCT starelid FROM pg_statistic)";

/// Extended statistics that need a larger sample, or evaluate expressions.
const SLOW_EXTENDED: &str = "(stxstattarget > 1 OR stxexprs IS NOT NULL)";

#[derive(Debug, Deserialize)]
struct Table {
    oid: u32,
    name: String,
    is_partitioned: bool,
    may_be_slow: bool,
    bytes: u64,
}

/// `release` is when clients stop waiting. From then on only one session continues, and it skips a table that fails, because a
/// client may have dropped it.
pub(super) async fn gather(postgres: &Postgres, release: Option<Instant>) -> anyhow::Result<()> {
    let jobs = std::thread::available_parallelism().map_or(1, NonZero::get).clamp(2, MOST_SESSIONS);
    let server = Server { postgres, release, listings: Semaphore::new(jobs) };
    let databases = async { query(&server.connect(TEMPLATE).await?, DATABASES).await };
    let databases = databases.await.context("cannot list the databases")?;
    let listed = try_join_all(databases.iter().map(|database| server.tables(database))).await?;
    let mut queue = Vec::new();
    for (database, tables) in databases.iter().zip(listed) {
        queue.extend(tables.into_iter().map(|table| (database.as_str(), table)));
    }
    // Only the order of magnitude counts across databases, so that the sessions rarely reconnect.
    queue.sort_by_key(|(_, table)| Reverse(table.bytes.checked_ilog10()));
    let next = AtomicUsize::new(0);
    try_join_all((0..jobs).map(|job| server.work(job, &queue, &next))).await.map(drop)
}

struct Server<'a> {
    postgres: &'a Postgres,
    release: Option<Instant>,
    listings: Semaphore,
}

impl Server<'_> {
    /// An empty table is left out, because the planner would then expect it to stay empty.
    async fn tables(&self, database: &str) -> anyhow::Result<Vec<Table>> {
        let condition = if self.postgres.version.keeps_statistics() { UNANALYZED } else { TOPMOST };
        let sql = format!(
            "SELECT coalesce(json_agg(found ORDER BY bytes DESC), '[]') FROM ({TABLES} AND {condition} OFFSET 0) AS found \
              WHERE bytes > 0"
        );
        let _permit = self.listings.acquire().await?;
        let listed = async { query(&self.connect(database).await?, &sql).await };
        let listed = listed.await.with_context(|| format!("cannot list the tables of database {database}"))?;
        Ok(serde_json::from_str(&listed.concat())?)
    }

    fn is_released(&self) -> bool {
        self.release.is_some_and(|at| Instant::now() >= at)
    }

    async fn work(&self, job: usize, queue: &[(&str, Table)], next: &AtomicUsize) -> anyhow::Result<()> {
        let mut session: Option<(&str, Client)> = None;
        while (job == 0 || !self.is_released())
            && let Some((database, table)) = queue.get(next.fetch_add(1, Ordering::Relaxed))
        {
            let client = match session.take() {
                Some((connected, client)) if connected == *database && !client.is_closed() => client,
                _ => self.connect(database).await.with_context(|| format!("cannot connect to database {database}"))?,
            };
            let analyzed = self.analyze(&client, table).await;
            match analyzed.with_context(|| format!("cannot analyze {} in database {database}", table.name)) {
                Err(error) if self.is_released() => tracing::warn!("{error:#}"),
                analyzed => analyzed?,
            }
            session = Some((*database, client));
        }
        Ok(())
    }

    async fn analyze(&self, client: &Client, table: &Table) -> anyhow::Result<()> {
        let has_only = self.postgres.version.keeps_statistics();
        let analyze = format!("ANALYZE (SKIP_LOCKED) {}{}", if has_only { "ONLY " } else { "" }, table.name);
        let sql = if table.is_partitioned && !has_only {
            let Some(columns) = query(client, &quick_columns(table.oid)).await?.pop() else { return Ok(()) };
            format!("{analyze} ({columns})")
        } else if table.may_be_slow {
            let parts = query(client, &lowered_targets(table.oid)).await?;
            let [lower, columns, restore] = parts.as_slice() else { return Ok(()) };
            // One message is one transaction, so no other session sees the lowered targets, and no failure leaves them.
            format!("{lower}; {analyze} ({columns}); {restore}")
        } else {
            analyze
        };
        query(client, &sql).await.map(drop)
    }

    async fn connect(&self, database: &str) -> anyhow::Result<Client> {
        let Postgres { version, socket_dir, port, superuser, .. } = self.postgres;
        let mut params = tokio_postgres::Config::new();
        params.user(superuser).dbname(database).application_name("pgha");
        params.options(format!("{} {SETTINGS}", session::superuser_options(*version)));
        let socket = socket_dir.join(format!(".s.PGSQL.{port}"));
        let stream = UnixStream::connect(&socket).await.with_context(|| socket.display().to_string())?;
        let (client, connection) = params.connect_raw(stream, NoTls).await.map_err(QueryError::from)?;
        tokio::spawn(connection);
        Ok(client)
    }
}

/// Selects the statements that lower a table's statistics targets, its columns, and the statements that restore the targets.
/// With a list of columns, `ANALYZE` evaluates no index expression (`do_analyze_rel`).
fn lowered_targets(oid: u32) -> String {
    format!(
        "WITH slow(command, low, target) AS (
           SELECT format('ALTER TABLE ONLY %s ALTER %I', attrelid::regclass, attname), 1, attstattarget::int
             FROM pg_attribute WHERE attrelid = {oid}::oid AND attstattarget > 1 AND NOT attisdropped
           UNION ALL
           SELECT format('ALTER STATISTICS %s.%I', stxnamespace::regnamespace, stxname), 0, coalesce(stxstattarget, -1)
             FROM pg_statistic_ext WHERE stxrelid = {oid}::oid AND {SLOW_EXTENDED})
         SELECT coalesce(string_agg(command || ' SET STATISTICS ' || low, '; '), ''),
                (SELECT string_agg(quote_ident(attname), ', ') FROM pg_attribute
                  WHERE attrelid = {oid}::oid AND attnum > 0 AND NOT attisdropped),
                coalesce(string_agg(command || ' SET STATISTICS ' || target, '; '), '')
           FROM slow"
    )
}

/// Selects the columns of a partitioned table that need no larger sample in any partition. To lower all those targets would take
/// the locks of all partitions and their indexes at once.
fn quick_columns(oid: u32) -> String {
    format!(
        "WITH tree AS (SELECT relid::oid FROM pg_partition_tree({oid}::oid))
         SELECT string_agg(quote_ident(attname), ', ') FROM pg_attribute
          WHERE attrelid = {oid}::oid AND attnum > 0 AND NOT attisdropped
            AND attname NOT IN (SELECT attname FROM pg_attribute WHERE attrelid IN (TABLE tree) AND attstattarget > 1)
            AND NOT EXISTS (SELECT FROM pg_statistic_ext WHERE stxrelid IN (TABLE tree) AND {SLOW_EXTENDED})"
    )
}

/// The values of all rows, without nulls.
async fn query(client: &Client, sql: &str) -> anyhow::Result<Vec<String>> {
    let mut values = Vec::new();
    for message in client.simple_query(sql).await.map_err(QueryError::from)? {
        if let SimpleQueryMessage::Row(row) = message {
            values.extend((0..row.len()).filter_map(|column| row.get(column)).map(str::to_owned));
        }
    }
    Ok(values)
}
