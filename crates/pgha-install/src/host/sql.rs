//! Runs SQL on a host, with `psql`.
//!
//! Statements travel on standard input, so they appear neither in a process list nor in the log of `sudo`. Names travel in
//! libpq's environment variables, which unlike `--dbname` are never read as a connection string.

use std::path::Path;
use std::time::Duration;

use pgha_commands::adopt::survey::Postmaster;
use pgha_core::postgres::version::PgVersion;
use pgha_inventory::model::{Cluster, Host};
use pgha_inventory::platform::Platform;
use pgha_ssh::{Output, quote};
pub(crate) use postgres_protocol::escape::{escape_identifier as identifier, escape_literal as literal};
use serde::de::DeserializeOwned;

use crate::host::remote::Remote;
use crate::host::scripts::EACH_DATABASE;
use crate::output::event::Failure;

/// Unlike `runuser`, it logs no session, which matters for a command that is polled.
pub(crate) const AS_POSTGRES: [&str; 5] =
    ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups", "--reset-env"];
const SOCKET_DIR: &str = "/var/run/postgresql";
const FLAGS: &str = "-XqAtw -v ON_ERROR_STOP=1";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Override what is set for clients in `postgresql.conf`, for the role, or by the owner of the database.
const SETTINGS: [(&str, &str); 9] = [
    ("search_path", "pg_catalog,pg_temp"),
    ("role", "none"),
    ("standard_conforming_strings", "on"),
    ("default_transaction_read_only", "off"),
    ("default_transaction_isolation", "read committed"),
    ("statement_timeout", "0"),
    ("idle_session_timeout", "0"),
    ("idle_in_transaction_session_timeout", "0"),
    ("pg_stat_statements.track", "none"),
];
/// Each way in which the server would record a statement's text.
const UNLOGGED: [(&str, &str); 8] = [
    ("auto_explain.log_min_duration", "-1"),
    ("log_statement", "none"),
    ("log_min_duration_statement", "-1"),
    ("log_min_duration_sample", "-1"),
    ("log_transaction_sample_rate", "0"),
    ("log_min_error_statement", "panic"),
    ("log_error_verbosity", "terse"),
    ("pgaudit.log", "none"),
];

/// A session of the superuser. By default it uses the database `postgres`, and may be silent for a minute.
///
/// Each statement commits on its own, and the first error ends the session. Only `pg_catalog` is on the search path.
#[derive(Debug, Clone)]
pub(crate) struct Psql {
    /// Shell code that sets `$socket` and `$port`, and may set `$bin`.
    find_server: String,
    platform: Platform,
    version: Option<PgVersion>,
    run_as: &'static [&'static str],
    /// `None` for each database.
    database: Option<String>,
    application: &'static str,
    settings: Vec<(&'static str, String)>,
    is_confidential: bool,
    timeout: Duration,
}

impl Psql {
    /// The server of a member.
    pub(crate) fn member(cluster: &Cluster) -> Self {
        Self::on_port(cluster.port).version(cluster.version)
    }

    /// The server of a member, of any major version.
    pub(crate) fn on_port(port: u16) -> Self {
        Self::at(Path::new(SOCKET_DIR), port)
    }

    /// A server with its own socket directory, such as a side copy.
    pub(crate) fn at(socket_dir: &Path, port: u16) -> Self {
        Self::new(format!("cd /; socket={} port={port}", quote(&socket_dir.to_string_lossy())))
    }

    /// A server of a source, with its own programs.
    pub(crate) fn of_server(Postmaster { socket, port, bin_dir, .. }: &Postmaster) -> Self {
        Self::new(format!("cd /; socket={} port={port} bin={}", quote(socket), quote(bin_dir)))
    }

    fn new(find_server: String) -> Self {
        Self {
            find_server,
            platform: Platform::default(),
            version: None,
            run_as: &AS_POSTGRES,
            database: Some("postgres".to_owned()),
            application: "pgha-install",
            settings: SETTINGS.map(|(name, value)| (name, value.to_owned())).into(),
            is_confidential: false,
            timeout: DEFAULT_TIMEOUT,
        }
    }

    /// Prefers the programs of this version. Before a major upgrade, they may not be installed yet.
    pub(crate) fn version(self, version: PgVersion) -> Self {
        Self { version: Some(version), ..self }
    }

    /// The host for which [`Self::command`] and [`Self::client`] find the programs.
    pub(crate) fn on(self, host: &Host) -> Self {
        Self { platform: host.platform().clone(), ..self }
    }

    #[cfg(test)]
    pub(crate) fn programs(mut self, bin_dir: &str) -> Self {
        self.find_server += &format!("\nif [ -x {0}/psql ]; then bin={0}; fi", quote(bin_dir));
        self
    }

    pub(crate) fn database(self, name: &str) -> Self {
        Self { database: Some(name.to_owned()), ..self }
    }

    /// Runs the statements in each database that accepts connections, and concatenates the outputs.
    pub(crate) fn each_database(self) -> Self {
        Self { database: None, ..self }
    }

    /// Sets `application_name`.
    pub(crate) fn application(self, application: &'static str) -> Self {
        Self { application, ..self }
    }

    /// Sets a parameter from the start of the session.
    pub(crate) fn set(mut self, name: &'static str, value: &str) -> Self {
        self.settings.push((name, value.to_owned()));
        self
    }

    /// Leaves `search_path` as it is for the database's clients.
    pub(crate) fn with_default_search_path(mut self) -> Self {
        self.settings.retain(|(name, _)| *name != "search_path");
        self
    }

    /// For statements with a password or its verifier: keeps their text out of the server log and of error messages.
    pub(crate) fn confidential(self) -> Self {
        UNLOGGED.into_iter().fold(Self { is_confidential: true, ..self }, |psql, (name, value)| psql.set(name, value))
    }

    /// How long the session may print nothing.
    pub(crate) fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// For tests that do not run as root, and have started the server themselves.
    #[cfg(test)]
    pub(crate) fn without_changing_user(self) -> Self {
        Self { run_as: &[], ..self }
    }

    /// Runs statements, and returns their rows: a line for each, with `|` between the columns.
    pub(crate) async fn run(&self, remote: &Remote<'_>, step: &str, sql: &str) -> Result<String, Failure> {
        self.run_streaming(remote, step, sql, |_| {}).await
    }

    /// Also passes each line to `on_line` as it arrives.
    pub(crate) async fn run_streaming(
        &self,
        remote: &Remote<'_>,
        step: &str,
        sql: &str,
        on_line: impl Fn(&str),
    ) -> Result<String, Failure> {
        let output = self.stream(remote, step, sql, on_line).await?;
        if output.ok() { Ok(output.stdout) } else { Err(remote.failure(step, output.error_summary())) }
    }

    /// Runs statements whose rows are each one JSON value, as from `SELECT to_json(r) FROM (...) r`.
    pub(crate) async fn rows<T: DeserializeOwned>(
        &self,
        remote: &Remote<'_>,
        step: &str,
        sql: &str,
    ) -> Result<Vec<T>, Failure> {
        let text = self.run(remote, step, sql).await?;
        // Not by line: `json_agg` puts line breaks into a value.
        let rows: Result<_, _> = serde_json::Deserializer::from_str(&text).into_iter().collect();
        rows.map_err(|error| remote.failure(step, format!("unexpected output of psql: {error}")))
    }

    /// The JSON value of a quick query, or `None` if it fails or takes more than a few seconds.
    pub(crate) async fn probe<T: DeserializeOwned>(self, remote: &Remote<'_>, sql: &str) -> Option<T> {
        self.timeout(PROBE_TIMEOUT).rows(remote, "query PostgreSQL", sql).await.ok()?.pop()
    }

    /// Like [`Self::run`], but an error of `psql` is left to the caller.
    pub(crate) async fn output(&self, remote: &Remote<'_>, step: &str, sql: &str) -> Result<Output, Failure> {
        self.stream(remote, step, sql, |_| {}).await
    }

    async fn stream(
        &self,
        remote: &Remote<'_>,
        step: &str,
        sql: &str,
        on_line: impl Fn(&str),
    ) -> Result<Output, Failure> {
        // psql would drop the rest of the line, and with it a closing quote.
        if sql.contains('\0') {
            return Err(remote.failure(step, "a name or value contains a NUL character, which PostgreSQL cannot store"));
        }
        let command = self.clone().on(remote.host).command();
        let output = Box::pin(remote.session.run_streaming(&command, sql.as_bytes(), self.timeout, on_line)).await;
        output.map_err(|error| remote.broken(step, &error))
    }

    /// A command that contains its statements. It is only for a [`Shell`](super::shell::Shell), which is not given arguments.
    pub(crate) fn command_with(&self, sql: &str) -> String {
        feed(sql, &self.command())
    }

    /// A command that reads statements from standard input.
    pub(crate) fn command(&self) -> String {
        let verbosity = if self.is_confidential { " -v VERBOSITY=terse" } else { "" };
        self.client("psql", &format!("{FLAGS}{verbosity}"))
    }

    /// A command that runs a client program, such as `pg_dump`, with this connection. `arguments` are not quoted.
    pub(crate) fn client(&self, program: &str, arguments: &str) -> String {
        let options = self.settings.iter().map(|(name, value)| format!("-c {name}={}", escape_option(value)));
        let start = |variables: &str| {
            format!(
                "{} env {variables} PGAPPNAME={} PGCLIENTENCODING=UTF8 PGOPTIONS={} \
                 \"$bin/{program}\" -U postgres -h \"$socket\" -p \"$port\" {arguments}",
                self.run_as.join(" "),
                quote(self.application),
                quote(&options.clone().collect::<Vec<_>>().join(" ")),
            )
        };
        let command = match &self.database {
            // A frozen server accepts connections and answers none.
            Some(name) => start(&format!("PGDATABASE={} PGCONNECT_TIMEOUT=10", quote(name))),
            // No timeout: a login to a template waits until `CREATE DATABASE` has copied it.
            None => format!("run() {{ {}; }}\n{}", start("PGDATABASE=\"$1\""), EACH_DATABASE.command([""; 0])),
        };
        format!("{}\n{}\n{command}", self.platform.find_programs(self.version), self.find_server)
    }
}

/// A login over the network, as an application makes it. It sets no parameters, which a pooler would refuse.
pub(crate) struct Login<'a> {
    pub(crate) host: &'a str,
    pub(crate) port: u16,
    pub(crate) user: &'a str,
    pub(crate) password: &'a str,
    pub(crate) database: &'a str,
}

impl Login<'_> {
    /// A command that contains the password and the statements, so it is only for a [`Shell`](super::shell::Shell).
    /// It prints errors on standard output.
    pub(crate) fn command_with(&self, bin_dir: &str, sql: &str) -> String {
        let [host, user, password, database] = [self.host, self.user, self.password, self.database].map(quote);
        let command = format!(
            "PGHOST={host} PGPORT={} PGUSER={user} PGPASSWORD={password} PGDATABASE={database} PGCONNECT_TIMEOUT=3 \
             {}/psql {FLAGS} 2>&1",
            self.port,
            quote(bin_dir)
        );
        feed(sql, &command)
    }
}

/// `printf` is built into the shell, so no process gets the statements as an argument.
fn feed(sql: &str, command: &str) -> String {
    format!("printf '%s\\n' {} | (\n{command}\n)", quote(sql))
}

/// The server splits `PGOPTIONS` at white space that no backslash precedes.
fn escape_option(value: &str) -> String {
    let escape = |c: char| (c == '\\' || c.is_ascii_whitespace() || c == '\x0b').then_some('\\');
    value.chars().flat_map(|c| escape(c).into_iter().chain([c])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::shell::Shell;
    use crate::host::test_server::{self, Postgres};

    async fn with_server(test: impl AsyncFnOnce(&Postgres, &Remote<'_>)) {
        let inventory = "hosts = [{ name = 'a', roles = ['postgres', 'zookeeper', 'archive'] }]";
        let hosts = pgha_inventory::parse("t", inventory).unwrap().hosts;
        let remote = Remote { host: &hosts[0], session: Box::pin(test_server::connect()).await };
        Box::pin(test(&Postgres::start(), &remote)).await;
    }

    #[tokio::test]
    async fn names_and_values_stay_text_whatever_the_owner_of_a_database_has_set() {
        with_server(async |postgres, remote| {
            let (name, value) = ("host=x 'a' \"é\" $(b) \\c :d", "a 'b'\\ \n$c :DBNAME é");
            let database = identifier(name);
            let defaults = [
                "role = app",
                "search_path = public",
                "default_transaction_read_only = on",
                "standard_conforming_strings = off",
                "client_encoding = LATIN1",
            ];
            let defaults = defaults.map(|setting| format!("ALTER DATABASE {database} SET {setting};")).concat();
            postgres.psql().run(remote, "test", &format!("CREATE DATABASE {database}; {defaults}")).await.unwrap();

            let psql = postgres.psql().database(name).set("test.value", value);
            let sql = format!(
                "CREATE TABLE public.t (); SELECT to_json(unnest(ARRAY[current_database()::text, current_user::text, \
                 current_setting('search_path'), current_setting('test.value'), {}]))",
                literal(value)
            );
            let rows: Vec<String> = psql.rows(remote, "test", &sql).await.unwrap();
            assert_eq!(rows, [name, "postgres", "pg_catalog,pg_temp", value, value]);

            let sql = "SELECT to_json(current_database())";
            let mut names: Vec<String> = postgres.psql().each_database().rows(remote, "test", sql).await.unwrap();
            names.sort();
            assert_eq!(names, [name, "postgres", "template1"]);

            let mut shell = Shell::open(remote, "test").await.unwrap();
            let command = psql.command_with(&format!("SELECT {}", literal(value)));
            assert_eq!(shell.run(&command, DEFAULT_TIMEOUT).await.unwrap().stdout, format!("{value}\n"));
        })
        .await;
    }

    #[tokio::test]
    async fn the_first_error_ends_a_session_and_shows_no_confidential_text() {
        with_server(async |postgres, remote| {
            let psql = postgres.psql().set("log_statement", "all");
            let sql = |password: &str| format!("ALTER ROLE app PASSWORD '{password}' WRONG; CREATE ROLE too_late;");
            let shown = psql.run(remote, "test", &sql("shown")).await.unwrap_err().cause;
            let hidden = psql.clone().confidential().run(remote, "test", &sql("hidden")).await.unwrap_err().cause;
            assert!(shown.contains("shown") && hidden.contains("ERROR") && !hidden.contains("hidden"), "{hidden}");
            let log = postgres.sh("cat log");
            assert!(log.contains("shown") && !log.contains("hidden") && !log.contains("CREATE ROLE too_late"), "{log}");

            assert!(psql.run(remote, "test", "SELECT 'a\0b'").await.unwrap_err().cause.contains("NUL"));
            let unexpected = psql.rows::<u8>(remote, "test", "SELECT 'text'").await.unwrap_err();
            assert!(unexpected.cause.starts_with("unexpected output"), "{}", unexpected.cause);
        })
        .await;
    }
}
