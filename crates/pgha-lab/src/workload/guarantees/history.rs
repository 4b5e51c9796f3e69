//! What the clients were told, and when.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Instant,
};

/// A row's number. All writers share one sequence.
pub(super) type Row = i64;

/// Orders the primaries: each promotion begins a higher one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Timeline(pub(super) i64);

/// An expression for the timeline of a primary: the first eight digits of its current WAL segment.
pub(super) const TIMELINE: &str = "('x' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8))::bit(32)::int";

/// An insert that the driver reported as committed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Commit {
    pub(super) timeline: Timeline,
    pub(super) acknowledged: Instant,
}

/// An answered query for all rows from `first` on.
#[derive(Debug, Clone)]
pub(super) struct Read {
    pub(super) route: String,
    pub(super) began: Instant,
    pub(super) first: Row,
    /// The highest row that was acknowledged when it began.
    pub(super) newest: Row,
    pub(super) rows: Vec<Row>,
}

/// The advisory lock was granted, at some moment between `requested` and `answered`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Grant {
    pub(super) timeline: Timeline,
    pub(super) requested: Instant,
    pub(super) answered: Instant,
}

/// Of all clients.
#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) last_row: Row,
    pub(super) commits: BTreeMap<Row, Commit>,
    pub(super) reads: Vec<Read>,
    pub(super) grants: Vec<Grant>,
    /// By the logical consumer.
    pub(super) received: BTreeSet<Row>,
    pub(super) cancels: usize,
    pub(super) terminations: usize,
    /// The last one of each client.
    pub(super) errors: BTreeMap<String, String>,
}

impl History {
    pub(super) fn next_row(&mut self) -> Row {
        self.last_row += 1;
        self.last_row
    }

    pub(super) fn last_errors(&self) -> String {
        self.errors.iter().map(|(client, why)| format!("{client}: {why}\n")).collect()
    }
}

/// The history, shared by the clients' threads.
#[derive(Debug, Default)]
pub(super) struct Recorder(Mutex<History>);

impl Recorder {
    /// No holder of the lock can leave the history half written.
    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
