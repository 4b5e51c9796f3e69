//! Reads the counters of all tables on the primary, in short sessions with long pauses.

use std::collections::BTreeMap;
use std::time::Duration;

use pgha_core::diagnostics::finding::Finding;
use pgha_core::types::time::{Instant, Millis};
use pgha_host::clock;
use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::error::QueryError;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::sleep;

use super::query::{ERA, PATIENCE, json, printable};
use crate::context::Context;
use crate::state::table_counters::{Era, Table};

/// Between two rounds.
const INTERVAL: Duration = Duration::from_secs(10);

/// Each session is followed by a pause of this many times its duration, so the survey takes at most 0.5 % of a CPU.
const REST: u32 = 200;
/// A session that took longer than this allows for has mostly waited.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// How long a table may be bloated without a vacuum ending.
const NEGLECTED: Millis = Millis::from_secs(3600);

/// Templates are skipped: a connection to one delays `CREATE DATABASE`.
const DATABASES: &str = "ARRAY(
    SELECT json_build_object('oid', oid::bigint, 'name', datname, 'writes',
               pg_stat_get_db_tuples_inserted(oid) + pg_stat_get_db_tuples_updated(oid) + pg_stat_get_db_tuples_deleted(oid))
      FROM pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2)";

/// The parameters of `survey.sql`, without the prefix `autovacuum_`. A table's own value comes first.
const PARAMETERS: [&str; 7] = [
    "analyze_scale_factor",
    "analyze_threshold",
    "vacuum_insert_scale_factor",
    "vacuum_insert_threshold",
    "vacuum_max_threshold",
    "vacuum_scale_factor",
    "vacuum_threshold",
];

#[derive(Debug, Deserialize)]
struct Database {
    oid: u32,
    name: String,
    writes: u64,
}

#[derive(Debug, Deserialize)]
struct Batch {
    era: Era,
    tables: Vec<Row>,
    /// Where the next batch begins.
    next: Option<u32>,
}

#[derive(Debug, Deserialize)]
struct Row {
    #[serde(flatten)]
    table: Table,
    is_enabled: bool,
    is_due: bool,
    /// It has many dead tuples, and twice its threshold.
    bloated: Option<Bloated>,
}

#[derive(Debug, Deserialize)]
struct Bloated {
    name: String,
    vacuums: u64,
}

/// The last visit of a database.
#[derive(Debug, Default)]
struct Visit {
    /// Until the database has other `writes`, its counters stay as they are. `None` if a vacuum is to be expected.
    writes: Option<u64>,
    /// By OID, TOAST and number of vacuums: a busy table may always be bloated, although it is vacuumed all the time.
    bloated: BTreeMap<(u32, bool, u64), (Instant, Finding)>,
}

impl Visit {
    fn next(&self, database: &Database, rows: &[Row], now: Instant) -> Self {
        let bloated = rows.iter().filter_map(|row| {
            let Bloated { name, vacuums } = row.bloated.as_ref()?;
            let key = (row.table.oid, row.table.is_toast, *vacuums);
            let table = printable(&format!("table {name} in database {}", database.name));
            let finding = if row.is_enabled {
                Finding::AutovacuumBehind { table }
            } else {
                Finding::AutovacuumOff { why: format!("{table} has autovacuum_enabled = off, and many dead rows") }
            };
            Some((key, (self.bloated.get(&key).map_or(now, |(since, _)| *since), finding)))
        });
        let may_change = rows.iter().any(|row| row.bloated.is_some() || (row.is_due && row.is_enabled));
        Self { writes: (!may_change).then_some(database.writes), bloated: bloated.collect() }
    }
}

/// For each code, the table that has been neglected for longest.
fn neglected<'a>(visits: impl Iterator<Item = &'a Visit>, now: Instant) -> Vec<Finding> {
    let mut all: Vec<_> = visits.flat_map(|it| it.bloated.values()).filter(|it| now.since(it.0) >= NEGLECTED).collect();
    all.sort_by_key(|(since, finding)| (finding.code(), *since));
    all.dedup_by_key(|(_, finding)| finding.code());
    all.into_iter().map(|(_, finding)| finding.clone()).collect()
}

struct Survey<'a> {
    context: &'a Context,
    may_work: &'a watch::Receiver<bool>,
    /// The era of the visits.
    era: Option<Era>,
    visits: BTreeMap<u32, Visit>,
    /// Before the next session.
    pause: Duration,
}

/// Runs until the findings have no reader.
pub(super) async fn run(context: &Context, may_work: &watch::Receiver<bool>, findings: &watch::Sender<Vec<Finding>>) {
    let mut survey = Survey { context, may_work, era: None, visits: BTreeMap::new(), pause: Duration::ZERO };
    while !findings.is_closed() {
        sleep(INTERVAL.max(std::mem::take(&mut survey.pause))).await;
        if survey.may_work()
            && let Err(error) = survey.round().await
        {
            tracing::debug!(%error, "cannot list the databases");
        }
        findings.send_replace(neglected(survey.visits.values(), clock::now()));
    }
}

impl Survey<'_> {
    fn may_work(&self) -> bool {
        *self.may_work.borrow()
    }

    async fn round(&mut self) -> Result<(), QueryError> {
        let connection = Connection::new(&self.context.config, PATIENCE);
        let (era, databases): (Era, Vec<Database>) =
            self.query(connection, &format!("SELECT json_build_array({ERA}, {DATABASES})")).await?;
        let exists = |oid: u32| databases.iter().any(|database| database.oid == oid);
        let era = {
            let mut counters = self.context.measurements.table_counters();
            counters.enter(era);
            counters.tables.retain(|table| exists(table.database));
            counters.era.clone()
        };
        self.visits.retain(|oid, _| self.era == era && exists(*oid));
        self.era = era;
        for database in &databases {
            let is_unchanged = self.visits.get(&database.oid).is_some_and(|it| it.writes == Some(database.writes));
            if self.may_work()
                && !is_unchanged
                && let Err(error) = self.visit(database).await
            {
                tracing::debug!(database = database.name, %error, "cannot read the counters of a database's tables");
            }
        }
        Ok(())
    }

    async fn visit(&mut self, database: &Database) -> Result<(), QueryError> {
        let (mut rows, mut next) = (Vec::new(), Some(0));
        while let Some(first) = next {
            let connection = Connection::to(&self.context.config, &database.name, PATIENCE);
            let batch: Batch = self.query(connection, &statement(first)).await?;
            self.context.measurements.table_counters().enter(batch.era);
            rows.extend(batch.tables);
            next = batch.next;
        }
        let visit = self.visits.entry(database.oid).or_default();
        *visit = visit.next(database, &rows, clock::now());
        let tables = rows.iter().filter(|row| row.is_enabled).map(|row| Table { database: database.oid, ..row.table });
        self.context.measurements.table_counters().record(database.oid, tables.collect());
        Ok(())
    }

    /// Runs one query and disconnects. `DROP DATABASE` waits for a session as short as this.
    async fn query<T: DeserializeOwned>(&mut self, mut connection: Connection, sql: &str) -> Result<T, QueryError> {
        sleep(self.pause).await;
        let begun = std::time::Instant::now();
        let answer = json(&mut connection, sql).await;
        self.pause = LONGEST_PAUSE.min(begun.elapsed() * REST);
        answer
    }
}

fn statement(first: u32) -> String {
    let sql = include_str!("survey.sql").replace("$1", &format!("'{first}'::oid")).replace("$2", ERA);
    PARAMETERS.iter().fold(sql, |sql, name| {
        let global = format!("(SELECT current_setting('autovacuum_{name}', true)::float8)");
        sql.replace(&format!("{{{name}}}"), &format!("coalesce((own ->> 'autovacuum_{name}')::float8, {global})"))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The first minute with findings about two tables that are always bloated, and those findings.
    fn first_report(is_enabled: bool, vacuums: impl Fn(u64) -> u64) -> Option<(u64, Vec<String>)> {
        let (database, mut visit) = (Database { oid: 5, name: "shop".to_owned(), writes: 0 }, Visit::default());
        (0..200).find_map(|minute| {
            let rows = [1, 2].map(|oid| {
                let bloated = json!({"name": format!("t{oid}"), "vacuums": vacuums(minute)});
                let row = json!({"table": oid, "is_enabled": is_enabled, "is_due": true, "bloated": bloated});
                serde_json::from_value(row).unwrap()
            });
            let now = Instant(minute * 60_000);
            visit = visit.next(&database, &rows, now);
            let found: Vec<String> = neglected([&visit].into_iter(), now).iter().map(Finding::to_string).collect();
            (!found.is_empty()).then_some((minute, found))
        })
    }

    #[test]
    fn a_bloated_table_is_reported_after_an_hour_without_a_vacuum() {
        assert_eq!(first_report(true, |minute| minute / 50), None);
        for (is_enabled, text) in [(true, "not vacuumed table t1 in database shop"), (false, "autovacuum_enabled")] {
            let (minute, found) = first_report(is_enabled, |minute| minute.min(10)).unwrap();
            assert!(minute == 70 && found.len() == 1 && found[0].contains(text), "{minute}: {found:?}");
        }
    }
}
