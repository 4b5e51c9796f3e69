//! A database on a host, and the commands that run beside it.

use std::time::Duration;

use crate::ssh::{Session, quote};

const TIMEOUT: Duration = Duration::from_secs(600);
/// Settings of a role or database that would take effect before a `SET` could override them.
const OPTIONS: &str = "-c role=none -c statement_timeout=0 -c idle_session_timeout=0 \
                       -c idle_in_transaction_session_timeout=0";
pub(super) const APPLICATION: &str = "pgha-restore-table";

/// How the superuser reaches one database.
pub(crate) struct Server<'a> {
    pub(crate) session: &'a Session,
    /// The start of a command that runs as the owner of the data directory.
    pub(crate) run_as: &'a str,
    pub(crate) bin_dir: String,
    pub(crate) socket_dir: String,
    pub(crate) port: u16,
    pub(crate) database: &'a str,
}

impl Server<'_> {
    /// Unlike `--dbname`, `PGDATABASE` is never read as a connection string.
    pub(super) fn command(&self, program: &str) -> String {
        let Self { run_as, port, .. } = self;
        let (database, bin_dir, socket_dir) = (quote(self.database), quote(&self.bin_dir), quote(&self.socket_dir));
        format!(
            "cd / && {run_as} env PGDATABASE={database} PGAPPNAME={APPLICATION} PGOPTIONS='{OPTIONS}' \
             {bin_dir}/{program} -w -U postgres -h {socket_dir} -p {port}"
        )
    }

    /// The statements that create these relations, with their indexes, triggers, policies and grants.
    pub(super) async fn definitions(&self, names: &[String]) -> Result<String, String> {
        let tables: String = names.iter().map(|name| format!(" -t {}", quote(name))).collect();
        let script = format!("{} --schema-only --strict-names --encoding=UTF8{tables}", self.command("pg_dump"));
        let dump = self.run(&script).await?;
        // The output of a command has a size limit.
        if !dump.contains("\n-- PostgreSQL database dump complete\n") {
            return Err("the definitions of the dropped tables are too long; create the tables, empty, and run again"
                .to_owned());
        }
        // Adding a foreign key locks a live table.
        Ok(dump.replacen("SET lock_timeout = 0;", "", 1))
    }

    pub(super) async fn available_bytes(&self, directory: &str) -> Result<u64, String> {
        let output = self.run(&format!("df --output=avail -B1 {}", quote(directory))).await?;
        let bytes = output.split_whitespace().next_back().and_then(|bytes| bytes.parse().ok());
        bytes.ok_or_else(|| format!("unexpected output of df: {output}"))
    }

    async fn run(&self, script: &str) -> Result<String, String> {
        let output = Box::pin(self.session.run(script, &[], TIMEOUT)).await.map_err(|error| error.to_string())?;
        if output.ok() { Ok(output.stdout) } else { Err(output.error_summary()) }
    }
}
