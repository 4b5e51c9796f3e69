//! Vacuums or analyzes the tables whose counters were lost, one at a time and as an autovacuum worker would.
//!
//! Both commands run a table's index expressions as its owner, not as the session's superuser (`vacuum_rel`, `do_analyze_rel`).

use std::time::Duration;

use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::error::QueryError;
use postgres_protocol::escape::escape_literal;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_postgres::error::SqlState;

use super::query::{ERA, PATIENCE, json};
use crate::context::Context;
use crate::state::table_counters::Table;

const INTERVAL: Duration = Duration::from_secs(2);

/// The pause after a table is as long as its work, up to this. Small tables never reach the cost limit.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// How long a session waits for its lock, as by default it does behind autovacuum (`deadlock_timeout`).
const LOCK_CHECK: Duration = Duration::from_secs(1);

/// A vacuum of a large table takes days.
const UNLIMITED: Duration = Duration::from_hours(365 * 24);

const NAPTIME: &str = "extract(epoch FROM current_setting('autovacuum_naptime')::interval)::bigint";

/// Cancels process `$1` if a session waits for one of its locks, or is dropping, renaming or copying its database `$2`.
const GIVE_WAY: &str = "
WITH locks AS MATERIALIZED (
    SELECT pid, granted, classid, (database, relation, virtualxid)::text AS object FROM pg_lock_status()
     WHERE (locktype IN ('relation', 'virtualxid') AND (pid = $1 OR NOT granted))
        OR (classid = 'pg_database'::regclass AND objid = $2 AND mode IN ('ShareLock', 'AccessExclusiveLock')))
SELECT pg_cancel_backend($1) WHERE EXISTS (
    SELECT FROM locks WHERE classid IS NOT NULL OR (NOT granted AND pid <> $1 AND object IN (SELECT object FROM locks WHERE pid = $1)))";

/// Locks the database `$1`. For a user who may not terminate a superuser's session, `DROP DATABASE ... WITH (FORCE)` fails at once
/// if it finds one, but it first waits for this lock.
const HOLD: &str = "BEGIN; SET LOCAL lock_timeout = '100ms'; SELECT pg_get_object_address('database', ARRAY[$1], '{}')";

/// Releases that lock. If a session waits for database `$2`, process `$1` exits first.
const RELEASE: &str = "
SELECT pg_terminate_backend($1, 1000) WHERE EXISTS (
    SELECT FROM pg_lock_status() WHERE classid = 'pg_database'::regclass AND objid = $2 AND NOT granted);
ROLLBACK";

/// Runs until the loop has ended.
pub(super) async fn run(context: &Context, may_work: &watch::Receiver<bool>) {
    let is_allowed = || *may_work.borrow();
    while may_work.has_changed().is_ok() {
        sleep(INTERVAL).await;
        if !is_allowed() || lost(context).is_empty() {
            continue;
        }
        let sql = format!("SELECT json_build_array({ERA}, {NAPTIME})");
        let Ok((era, naptime)) = json(&mut Connection::new(&context.config, PATIENCE), &sql).await else { continue };
        // The survey may notice a promotion only later, and would then take the results of this pass for lost.
        context.measurements.table_counters().enter(era);
        // A new primary is busy, and so is a table that was skipped.
        sleep(Duration::from_secs(naptime)).await;
        let mut watcher = Connection::new(&context.config, PATIENCE);
        for table in lost(context).into_iter().take_while(|_| is_allowed()) {
            let begun = std::time::Instant::now();
            match Box::pin(maintain(context, &mut watcher, table)).await {
                Ok(dead) => context.measurements.table_counters().settle(table, dead),
                Err(error) if is_permanent(&error) => {
                    // The server has logged the message, which may contain data.
                    let code = error.code().map(SqlState::code);
                    tracing::warn!(table.database, table.oid, code, "cannot vacuum or analyze a table; skipping it");
                    context.measurements.table_counters().settle(table, 0);
                }
                Err(error) => {
                    tracing::debug!(table.database, table.oid, %error, "the maintenance of a table is postponed");
                }
            }
            sleep(begun.elapsed().min(LONGEST_PAUSE)).await;
        }
    }
}

/// Those that need only `ANALYZE` come first, because it is short.
fn lost(context: &Context) -> Vec<Table> {
    let mut tables = context.measurements.table_counters().tables.clone();
    tables.retain(|table| table.is_lost);
    tables.sort_by_key(|table| table.inserted > 0 || table.is_toast);
    tables
}

/// Not a lock, a cancellation, a lack of resources or a change of the server's role.
fn is_permanent(error: &QueryError) -> bool {
    const PASSING: [&str; 6] = ["08", "25", "40", "53", "55P03", "57"];
    error.code().is_some_and(|code| !PASSING.iter().any(|class| code.code().starts_with(class)))
}

/// Returns the dead tuples that are left to autovacuum.
async fn maintain(context: &Context, watcher: &mut Connection, table: Table) -> Result<u64, QueryError> {
    let database = format!("'{}'::oid", table.database);
    let name = watcher.text(&format!("SELECT datname FROM pg_database WHERE oid = {database}")).await?;
    let Some(name) = name else { return Ok(0) };
    let since = context.measurements.table_counters().era.as_ref().map_or(0, |era| era.since);
    let prepare = include_str!("prepare.sql")
        .replace("$1", &format!("'{}'::oid", table.oid))
        .replace("$2", &table.is_toast.to_string())
        .replace("$3", &since.to_string());
    let mut worker = Connection::to(&context.config, &name, PATIENCE);
    let Some(row) = worker.rows(&prepare).await?.pop() else { return Ok(0) };
    let (is_vacuumed, is_analyzed): (bool, bool) = (row.try_get("is_vacuumed")?, row.try_get("is_analyzed")?);
    let (can_analyze, has_dead): (bool, bool) = (row.try_get("can_analyze")?, table.dead > 0 && !is_vacuumed);
    let vacuums = (table.inserted > 0 && !is_vacuumed) || (has_dead && !can_analyze);
    // It counts the dead tuples again, so autovacuum removes them when they are due.
    let analyzes = can_analyze && !is_analyzed && (table.modified > 0 || (has_dead && !vacuums));
    let command = match (vacuums, analyzes) {
        (true, true) => "VACUUM (ANALYZE, PARALLEL 0, PROCESS_TOAST false)",
        (true, false) => "VACUUM (PARALLEL 0, PROCESS_TOAST false)",
        (false, true) => "ANALYZE",
        (false, false) => return Ok(0),
    };
    let command = format!("{command} {}", row.try_get::<_, &str>("name")?);
    let pid = row.try_get::<_, i32>("pid")?.to_string();
    let [give_way, release] = [GIVE_WAY, RELEASE].map(|sql| sql.replace("$1", &pid).replace("$2", &database));
    // Not before the worker's login, which would queue behind a session that waits for this lock.
    in_transaction(watcher, &HOLD.replace("$1", &escape_literal(&name))).await?;
    tracing::info!(database = name, command, "catching up on maintenance that was due before a promotion or crash");
    let mut work = Box::pin(worker.execute(&command, UNLIMITED));
    loop {
        if let Ok(done) = tokio::time::timeout(LOCK_CHECK, &mut work).await {
            // After a failure the lock is gone, too.
            let _ = in_transaction(watcher, &release).await;
            return done.map(|()| if vacuums { 0 } else { table.dead });
        }
        if let Err(error) = in_transaction(watcher, &give_way).await {
            tracing::debug!(%error, "cannot check for sessions that wait for the maintenance of a table");
        }
    }
}

/// Ends the session after an error, because its aborted transaction would reject all further statements.
async fn in_transaction(watcher: &mut Connection, sql: &str) -> Result<(), QueryError> {
    watcher.execute(sql, PATIENCE).await.inspect_err(|_| watcher.close())
}
