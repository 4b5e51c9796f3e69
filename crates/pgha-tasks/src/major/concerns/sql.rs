//! Queries and client programs for the server that a configuration describes: the member's, or the rehearsal's.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use pgha_core::config::Config;
use pgha_postgres::client::connection::Connection;
use pgha_postgres::client::session;
use serde::de::DeserializeOwned;
use tokio::process::Command;

/// Timeout of a query of the catalogs.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Separates the warnings of a login from those of a statement.
const CONNECTED: &str = "pgha-connected";

/// The rows of a query, by the names of its columns.
pub(crate) async fn rows<T: DeserializeOwned>(config: &Config, database: &str, query: &str) -> anyhow::Result<Vec<T>> {
    let query =
        format!("SET statement_timeout = {}; SELECT json_agg(found) FROM ({query}) AS found", TIMEOUT.as_millis());
    let text = Connection::to(config, database, TIMEOUT).text(&query).await;
    let text = text.with_context(|| format!("cannot query database \"{database}\" on {}", config.name))?;
    Ok(serde_json::from_str(text.as_deref().unwrap_or("[]"))?)
}

/// The column `name` of a query.
pub(crate) async fn names(config: &Config, database: &str, query: &str) -> anyhow::Result<Vec<String>> {
    #[derive(serde::Deserialize)]
    struct Row {
        name: String,
    }
    Ok(rows::<Row>(config, database, query).await?.into_iter().map(|row| row.name).collect())
}

/// The databases that accept connections. A limit of -2 marks an interrupted `DROP DATABASE`.
pub(crate) async fn databases(config: &Config) -> anyhow::Result<Vec<String>> {
    let query = "SELECT datname AS name FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1";
    names(config, "postgres", query).await
}

/// A client program without timeouts. Event triggers, which are meant for applications, do not fire.
pub(crate) fn client(config: &Config, program: &str) -> Command {
    let postgres = &config.postgres;
    let options = format!(
        "{} -c session_replication_role=replica -c client_min_messages=notice",
        session::options(postgres.version)
    );
    let mut command = Command::new(postgres.bin_dir.join(program));
    command.env_remove("PGSERVICE").env_remove("PGHOSTADDR").env("LC_ALL", "C").env("PGCLIENTENCODING", "UTF8");
    command.env("PGHOST", &postgres.socket_dir).env("PGPORT", postgres.port.to_string());
    command.env("PGUSER", &postgres.superuser).env("PGOPTIONS", options);
    command.current_dir("/").stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Runs a program and returns its output. The error is what it has printed.
pub(crate) async fn output(command: &mut Command) -> anyhow::Result<String> {
    Ok(output_and_messages(command).await?.0)
}

async fn output_and_messages(command: &mut Command) -> anyhow::Result<(String, String)> {
    let program = command.as_std().get_program().display().to_string();
    let output = command.output().await.with_context(|| format!("cannot run {program}"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    let messages = stderr.split_once(CONNECTED).map_or(&*stderr, |(_, rest)| rest);
    let messages = messages.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(
        output.status.success(),
        if messages.is_empty() { format!("{program}: {}", output.status) } else { messages }
    );
    Ok((String::from_utf8_lossy(&output.stdout).into_owned(), messages))
}

/// Runs a statement as the first of its session, which the update of some extensions demands.
pub(crate) async fn execute(config: &Config, database: &str, statement: &str) -> anyhow::Result<String> {
    Ok(execute_with_messages(config, database, statement).await?.0)
}

/// The same, and the statement's warnings and notices on one line.
pub(crate) async fn execute_with_messages(
    config: &Config,
    database: &str,
    statement: &str,
) -> anyhow::Result<(String, String)> {
    let mut psql = client(config, "psql");
    psql.args(["--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--command", &format!("\\warn {CONNECTED}")]);
    output_and_messages(psql.args(["--command", statement]).env("PGDATABASE", database)).await
}
