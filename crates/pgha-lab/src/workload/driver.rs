//! A client with a stock driver in a process of its own. It has no timeouts but those of its connection string.

use std::{ffi::OsString, fmt, fs, iter, path::Path, process::Stdio, sync::Arc, time::Duration};

use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    sync::watch,
    time::sleep,
};

use super::{clients::should_stop, ledger::Ledger};
use crate::{Error, Host, Result};

const PSQL: &str = "/usr/lib/postgresql/15/bin/psql";
const JDBC: &str = "/usr/share/java/postgresql.jar";

/// How a client uses connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Connections {
    /// It keeps one until that fails.
    Open,
    /// It logs in for each statement.
    New,
}

impl Connections {
    /// The pause between two statements. Logins take CPU time from the hosts.
    pub fn pause(self) -> Duration {
        Duration::from_millis(if self == Self::Open { 20 } else { 100 })
    }
}

impl fmt::Display for Connections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Open { "open" } else { "new" })
    }
}

/// A program that runs each line of its input as a statement, and answers with one line or exits.
#[derive(Debug, Clone)]
pub struct Driver {
    words: Vec<OsString>,
    connections: Connections,
    /// A new connection needs a new process.
    is_psql: bool,
    writes: bool,
}

impl Driver {
    /// `psql` on the controller.
    pub fn libpq(uri: &str, connections: Connections) -> Self {
        let words = [PSQL, "--no-psqlrc", "--tuples-only", "--no-align", "--set=ON_ERROR_STOP=1", uri];
        Self { words: words.map(OsString::from).into(), connections, is_psql: true, writes: true }
    }

    /// The JDBC driver on the controller. The program's source is written to `directory`.
    pub fn jdbc(url: &str, connections: Connections, directory: &Path) -> Result<Self> {
        let source = directory.join("Statements.java");
        fs::write(&source, include_str!("Statements.java")).map_err(Error::io("writing", &source))?;
        // The optimizing compiler would take the hosts' CPU time.
        let mut words: Vec<_> = ["java", "-XX:TieredStopAtLevel=1", "-classpath", JDBC].map(OsString::from).into();
        words.extend([source.into(), url.into(), connections.to_string().into()]);
        Ok(Self { words, connections, is_psql: false, writes: true })
    }

    /// It only reads, so its workload has gaps but no rows to check.
    #[must_use]
    pub fn reading(self) -> Self {
        Self { writes: false, ..self }
    }

    /// It runs on a host, which needs the program and a password file.
    pub fn on(self, host: &Host) -> Result<Self> {
        let enter = host.command("env")?;
        let prefix = iter::once(enter.get_program()).chain(enter.get_args()).map(OsString::from);
        Ok(Self { words: prefix.chain(self.words).collect(), ..self })
    }

    /// Runs statements until told to stop; every attempt ends in the ledger.
    pub(super) async fn run(self, password: String, run: String, ledger: Arc<Ledger>, mut stop: watch::Receiver<bool>) {
        let (mut process, mut seq) = (None, 0);
        while !should_stop(&mut stop) {
            seq += 1;
            let insert = format!("insert into pgha_workload values ('{run}', 0, {seq});\n");
            let statement = if self.writes { &insert } else { "select 1;\n" };
            let result = tokio::select! {
                result = self.execute(&mut process, &password, statement) => result,
                _ = stop.changed() => return,
            };
            match result {
                Ok(()) => ledger.acknowledge((0, seq)),
                Err(why) => ledger.doubt((0, seq), why),
            }
            sleep(self.connections.pause()).await;
        }
    }

    async fn execute(&self, kept: &mut Option<Process>, password: &str, statement: &str) -> Result<(), String> {
        let mut process = kept.take().map_or_else(|| self.spawn(password), Ok)?;
        let answer = process.answer(statement).await?;
        if self.is_psql && self.connections == Connections::New {
            // The end of its input makes it log out.
            let _status = process.child.wait().await;
        } else {
            *kept = Some(process);
        }
        answer.strip_prefix("error: ").map_or(Ok(()), |why| Err(why.to_owned()))
    }

    fn spawn(&self, password: &str) -> Result<Process, String> {
        let mut command = Command::new(&self.words[0]);
        command.args(&self.words[1..]).env("PGPASSWORD", password).kill_on_drop(true);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| format!("starting {}: {error}", self.words[0].display()))?;
        let answers = BufReader::new(child.stdout.take().ok_or("no standard output")?).lines();
        Ok(Process { child, answers })
    }
}

struct Process {
    child: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Process {
    /// The error is what the program wrote before it exited.
    async fn answer(&mut self, statement: &str) -> Result<String, String> {
        if let Some(input) = &mut self.child.stdin
            && input.write_all(statement.as_bytes()).await.is_ok()
            && let Ok(Some(answer)) = self.answers.next_line().await
        {
            return Ok(answer);
        }
        let mut why = String::new();
        if let Some(errors) = &mut self.child.stderr {
            errors.read_to_string(&mut why).await.map_err(|error| error.to_string())?;
        }
        Err(why.split_whitespace().collect::<Vec<_>>().join(" "))
    }
}
