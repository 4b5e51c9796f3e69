//! A change inside PostgreSQL, and the difference that consists of such changes.

use std::fmt;

use serde::Serialize;

use crate::resource::change::ChangeKind;

/// What PostgreSQL lacks, in the order in which it has to be applied.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Difference {
    /// What a run changes.
    pub changes: Vec<SqlChange>,
    /// What differs, and a run cannot or will not change.
    pub warnings: Vec<String>,
}

impl Difference {
    /// Adds a change that runs in the database `postgres`, and returns it for further details.
    pub(super) fn add(&mut self, kind: ChangeKind, summary: String, statement: impl Into<Statement>) -> &mut SqlChange {
        let (index, statement) = (self.changes.len(), statement.into());
        self.changes.push(SqlChange {
            kind,
            summary,
            danger: None,
            database: None,
            closes_undeclared: false,
            statement,
        });
        &mut self.changes[index]
    }
}

/// One line of the plan, and its operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, schemars::JsonSchema)]
pub struct SqlChange {
    /// Whether it creates, updates or removes something.
    pub kind: ChangeKind,
    /// What it does, in one line.
    pub summary: String,
    /// The consequence that the operator must confirm.
    pub danger: Option<String>,
    /// The database in which it runs, unless it changes a shared catalog.
    pub database: Option<String>,
    /// Whether it revokes `CONNECT` on a database that the inventory does not declare.
    #[serde(skip)]
    pub(crate) closes_undeclared: bool,
    #[serde(skip)]
    pub(crate) statement: Statement,
}

impl SqlChange {
    pub(super) fn inside(&mut self, database: &str) -> &mut Self {
        self.database = Some(database.to_owned());
        self
    }
}

/// The operation of a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Statement {
    /// Input for psql.
    Plain(String),
    /// Input that may take minutes, so that a run can be interrupted before and after it.
    Slow(String),
    /// Runs an extension's script, which may copy the session's initial `search_path` into the database's settings, as
    /// those of `postgis_topology` do. The statement itself looks nothing up on that path.
    Script(String),
    /// A statement that still lacks its `PASSWORD` clause, so that no plan holds a verifier.
    WithPassword { start: String, role: String },
}

impl From<String> for Statement {
    fn from(sql: String) -> Self {
        Self::Plain(sql)
    }
}

/// Shows a name in a plan. An unusual one is quoted and escaped, so that it can neither add a line nor control a terminal.
#[derive(Clone, Copy)]
pub(crate) struct Name<'a>(pub(crate) &'a str);

impl fmt::Display for Name<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.chars().all(|it| it.is_ascii_alphanumeric() || "_-.".contains(it)) {
            f.write_str(self.0)
        } else {
            write!(f, "{:?}", self.0)
        }
    }
}
