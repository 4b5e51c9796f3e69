//! A database on a host, and the commands that run beside it.

use std::time::Duration;

use pgha_ssh::{Session, quote};

use crate::host::sql::Psql;

const TIMEOUT: Duration = Duration::from_secs(600);
pub(super) const APPLICATION: &str = "pgha-restore-table";

/// How the superuser reaches one database.
pub(crate) struct Server<'a> {
    pub(super) session: &'a Session,
    pub(super) psql: Psql,
}

impl<'a> Server<'a> {
    /// The scripts set their own `search_path`, and reset it to that of the database for its owners' functions.
    pub(crate) fn new(session: &'a Session, server: Psql, database: &str) -> Self {
        Self { session, psql: server.database(database).application(APPLICATION).with_default_search_path() }
    }

    /// The statements that create these relations, with their indexes, triggers, policies and grants.
    pub(super) async fn definitions(&self, names: &[String]) -> Result<String, String> {
        let tables: String = names.iter().map(|name| format!(" -t {}", quote(name))).collect();
        let script = self.psql.client("pg_dump", &format!("-w --schema-only --strict-names --encoding=UTF8{tables}"));
        let dump = self.run(&script).await?;
        // The output of a command has a size limit.
        if !dump.contains("\n-- PostgreSQL database dump complete\n") {
            return Err("the definitions of the dropped tables are too long; create the tables, empty, and run again"
                .to_owned());
        }
        // Adding a foreign key locks a live table.
        Ok(dump.replacen("SET lock_timeout = 0;", "", 1))
    }

    async fn run(&self, script: &str) -> Result<String, String> {
        let output = Box::pin(self.session.run(script, &[], TIMEOUT)).await.map_err(|error| error.to_string())?;
        if output.ok() { Ok(output.stdout) } else { Err(output.error_summary()) }
    }
}
