//! Plans a restore of tables, and carries it out.

use std::cell::Cell;

use serde::Deserialize;

use super::connection::{Connection, SETTINGS};
use super::server::{APPLICATION, Server};
use crate::host::disk::available_bytes;

const DESCRIBE: &str = include_str!("sql/describe.sql");
const BEGIN: &str = concat!(
    include_str!("sql/catalog.sql"),
    include_str!("sql/sandbox.sql"),
    include_str!("sql/owner.sql"),
    include_str!("sql/partitions.sql"),
    include_str!("sql/plan.sql")
);
const LOAD: &str = include_str!("sql/load.sql");
const LOCK: &str = include_str!("sql/lock.sql");
/// An installer that loses its network must not leave tables locked.
const LIMIT_IDLING: &str = "SET idle_in_transaction_session_timeout = '1min';";
/// The staged rows, the restored rows and their WAL.
const SPACE_FACTOR: u64 = 3;

/// Where the restored rows go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Into a new table beside each live one.
    Beside,
    /// Into the live tables, instead of their rows.
    Replace,
}

/// How far a restore has come.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Progress {
    /// So many rows have been sent to the primary.
    Transferring(u64),
    Loading,
    Committing,
}

/// The result of `sql/plan.sql`.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct Plan {
    /// What happens to the tables and to the objects that depend on them.
    pub(crate) effects: Vec<String>,
    /// The relations to create again.
    dropped: Vec<String>,
    transfers: Vec<Transfer>,
    bytes: u64,
    /// Where the primary stores the database.
    directory: String,
}

#[derive(Debug, PartialEq, Eq, Deserialize)]
struct Transfer {
    read: String,
    write: String,
}

#[derive(Deserialize)]
struct Verdict {
    refusals: Vec<String>,
}

/// The two servers must not share an SSH connection: rows that wait to be read block all of its channels.
pub(crate) struct TableRestore<'a> {
    pub(crate) copy: Server<'a>,
    pub(crate) primary: Server<'a>,
    /// The names of the tables at the target, as in SQL.
    pub(crate) names: &'a [String],
    pub(crate) mode: Mode,
}

impl TableRestore<'_> {
    /// Changes nothing, and leaves no transaction open while the operator decides.
    pub(crate) async fn plan(&self) -> Result<Plan, String> {
        let (_, mut primary, plan) = Box::pin(self.begin()).await?;
        primary.run("ROLLBACK;").await?;
        let needed = plan.bytes.saturating_mul(SPACE_FACTOR);
        let available = available_bytes(self.primary.session, &plan.directory).await?;
        if needed > available {
            let (needed, available, directory) = (needed >> 20, available >> 20, &plan.directory);
            return Err(format!("the tables need about {needed} MB in {directory}, but {available} MB are available"));
        }
        Ok(plan)
    }

    /// Returns a report on the restored tables. An error before [`Progress::Committing`] has changed nothing.
    pub(crate) async fn apply(&self, confirmed: &Plan, progress: &Cell<Progress>) -> Result<String, String> {
        let (mut copy, mut primary, plan) = Box::pin(self.begin()).await?;
        if plan != *confirmed {
            return Err("the tables have been altered since the plan was shown; run again".to_owned());
        }
        primary.run(LOAD).await?;
        let rows = Cell::new(0_u64);
        let count = || {
            rows.set(rows.get() + 1);
            progress.set(Progress::Transferring(rows.get()));
        };
        for Transfer { read, write } in &plan.transfers {
            primary.copy_from(&mut copy, read, write, count).await?;
        }
        progress.set(Progress::Loading);
        let definitions =
            if plan.dropped.is_empty() { None } else { Some(self.copy.definitions(&plan.dropped).await?) };
        if self.mode == Mode::Replace {
            primary.run(&format!("{LIMIT_IDLING}\n{LOCK}")).await?;
        }
        if let Some(definitions) = definitions {
            primary.run(r"SELECT suspend FROM pgha_restore.default_grant \gexec").await?;
            primary.run(&format!("{definitions}\n{SETTINGS}{LIMIT_IDLING}")).await?;
            primary.run(r"SELECT resume FROM pgha_restore.default_grant \gexec").await?;
        }
        let load = match self.mode {
            Mode::Beside => include_str!("sql/beside.sql"),
            Mode::Replace => include_str!("sql/replace.sql"),
        };
        let report = primary.run(&format!("{LIMIT_IDLING}\n{load}DROP SCHEMA pgha_restore CASCADE;")).await?;
        progress.set(Progress::Committing);
        primary.run("COMMIT;").await?;
        Ok(report)
    }

    /// Ends an abandoned [`Self::apply`], which would keep its locks until the end of its current statement.
    pub(crate) async fn cancel(&self) -> Result<(), String> {
        let terminate = format!(
            "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE application_name = '{APPLICATION}' \
             AND usename = current_user AND datname = current_database() AND pid <> pg_backend_pid();"
        );
        Connection::open(&self.primary).await?.run(&terminate).await.map(drop)
    }

    /// Returns the sessions on the copy and on the primary.
    async fn begin(&self) -> Result<(Connection, Connection, Plan), String> {
        let on_copy = |why: String| format!("on the side copy: {why}");
        let mut copy = Connection::open(&self.copy).await.map_err(on_copy)?;
        copy.set("names", &serde_json::Value::from(self.names).to_string()).await.map_err(on_copy)?;
        let description = copy.run(DESCRIBE).await.map_err(on_copy)?;
        check(&description)?;
        let mut primary = Connection::open(&self.primary).await?;
        primary.set("description", &description).await?;
        let plan = primary.run(&format!("{BEGIN}SELECT pgha_restore.plan({});", self.mode == Mode::Replace)).await?;
        check(&plan)?;
        Ok((copy, primary, parse(&plan)?))
    }
}

fn check(json: &str) -> Result<(), String> {
    let Verdict { refusals } = parse(json)?;
    if refusals.is_empty() { Ok(()) } else { Err(refusals.join("\n")) }
}

fn parse<'a, T: Deserialize<'a>>(json: &'a str) -> Result<T, String> {
    serde_json::from_str(json).map_err(|error| format!("unexpected output of psql: {error}"))
}
