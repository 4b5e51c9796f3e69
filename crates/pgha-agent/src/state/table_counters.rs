//! The primary's counters of the tables that are due, or nearly due, for autovacuum. PostgreSQL does not replicate them, and
//! resets them after a crash.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

/// The largest counters are kept. The document must fit into a response of the REST API.
const MOST_TABLES: usize = 5000;

/// The body of `GET /pgha/table-counters`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TableCounters {
    /// `None` until a primary has been surveyed.
    pub(crate) era: Option<Era>,
    pub(crate) tables: Vec<Table>,
}

/// A time in which one server counted without a reset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Era {
    id: String,
    /// When it was first seen, in Unix time.
    pub(crate) since: i64,
}

/// A counter is 0 unless it has reached half of its threshold.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Table {
    pub(crate) database: u32,
    #[serde(rename = "table")]
    pub(crate) oid: u32,
    /// The counters are those of its TOAST table.
    pub(crate) is_toast: bool,
    pub(crate) dead: u64,
    pub(crate) inserted: u64,
    pub(crate) modified: u64,
    /// They are from an earlier era, so autovacuum does not know of them.
    pub(crate) is_lost: bool,
}

impl TableCounters {
    /// Marks all counters as lost if the era is a new one.
    pub(crate) fn enter(&mut self, era: Era) {
        if self.era.as_ref().is_none_or(|known| known.id != era.id) {
            self.era = Some(era);
            self.tables.iter_mut().for_each(|table| table.is_lost = true);
        }
    }

    /// Replaces the counters of one database. The lost ones stay.
    pub(crate) fn record(&mut self, database: u32, tables: Vec<Table>) {
        self.tables.retain(|table| table.is_lost || table.database != database);
        self.tables.extend(tables);
        self.tables.sort_by_key(|it| (!it.is_lost, Reverse(it.dead.max(it.inserted).max(it.modified)), *it));
        self.tables.dedup();
        self.tables.truncate(MOST_TABLES);
    }

    /// Forgets lost counters that have been made up for. `dead` tuples are known to PostgreSQL again, but not yet to the survey.
    pub(crate) fn settle(&mut self, lost: Table, dead: u64) {
        self.tables.retain(|table| *table != lost);
        self.tables.extend((dead > 0).then_some(Table { dead, inserted: 0, modified: 0, is_lost: false, ..lost }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn era(id: &str, since: i64) -> Era {
        Era { id: id.to_owned(), since }
    }

    #[test]
    fn lost_counters_outlast_surveys_and_further_eras_until_they_are_settled() {
        let table = |oid| Table { database: 5, oid, dead: 100, ..Table::default() };
        let lost = |oid| Table { is_lost: true, ..table(oid) };
        let mut counters = TableCounters::default();
        counters.enter(era("a", 1));
        counters.record(5, vec![table(1), table(2)]);
        counters.enter(era("a", 2));
        counters.record(5, vec![table(1)]);
        assert_eq!(counters, TableCounters { era: Some(era("a", 1)), tables: vec![table(1)] });
        counters.enter(era("b", 3));
        counters.record(5, vec![table(3)]);
        counters.enter(era("c", 4));
        counters.record(5, Vec::new());
        assert_eq!(counters.tables, [lost(1), lost(3)]);
        counters.settle(lost(1), 0);
        counters.settle(lost(3), 100);
        assert_eq!(counters.tables, [table(3)]);
    }

    #[test]
    fn the_largest_counters_are_kept_and_fit_into_a_response() {
        let large = u64::from(u32::MAX) * 100;
        let table = |index: u32| Table {
            database: u32::MAX,
            oid: u32::MAX - index,
            dead: large + u64::from(index),
            inserted: large,
            modified: large,
            ..Table::default()
        };
        let mut counters = TableCounters::default();
        counters.record(u32::MAX, (0..6000).map(table).collect());
        assert_eq!(counters.tables, (1000..6000).rev().map(table).collect::<Vec<_>>());
        assert!(serde_json::to_vec(&counters).unwrap().len() < 1 << 20);
    }
}
