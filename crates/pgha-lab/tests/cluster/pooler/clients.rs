//! Clients of the pooler that never retry: pgbench in three modes, a reader, JDBC, and the lab's writers. They use three
//! roles and two databases.

use std::{
    fmt, fs,
    io::Write as _,
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use pgha_lab::{
    faults::CONVERGED,
    sql::Server,
    wait::until,
    workload::{Settings, Workload, load},
};

use super::setup::{BILLING, DIRECT_PORT, MAIL, READ_PORT, STATEMENT, WRITE_PORT, application, libpq, login};
use crate::site::Site;

/// The writers among pgbench's runs: their name in the table `events`, and their options.
const WRITERS: [(&str, &[&str]); 3] = [
    ("simple", &["--protocol=simple", "--client=3", "--rate=15"]),
    ("prepared", &["--protocol=prepared", "--client=3", "--rate=15"]),
    // A thread each: pgbench blocks in a held login, and could not commit another client's transaction meanwhile.
    ("logins", &["--connect", "--client=2", "--jobs=2", "--rate=4"]),
];
const JDBC: &str = "jdbc";
/// Longer than any pause: a client that gave up would count as an error.
const WAIT: Duration = Duration::from_secs(60);

pub(super) struct Clients {
    server: Server,
    writers: Vec<Process>,
    /// A writer in the second database.
    mail: (Server, Process),
    reader: Process,
    jdbc: Process,
    pooled: Workload,
    /// On HAProxy's port, for comparison. These reconnect.
    direct: Workload,
}

/// The longest time without a commit.
#[derive(Clone, Copy)]
pub(super) struct Gaps {
    pub(super) pooled: Duration,
    pub(super) direct: Duration,
}

impl Clients {
    /// Returns when each client has committed.
    pub(super) fn start(site: &Site<'_>) -> Result<Self> {
        let server = application(site, WRITE_PORT)?;
        server.query("TRUNCATE events", STATEMENT)?;
        let (billing, mail) = (login(site, BILLING)?, login(site, MAIL)?);
        mail.query("TRUNCATE events", STATEMENT)?;
        let writer = |(name, options): (&'static str, &[&str]), server: &Server| {
            let insert = format!("INSERT INTO events VALUES ('{name}');");
            pgbench(site, name, server, &format!("BEGIN;\n{insert}\nSELECT 1;\nEND;\n"), options)
        };
        let read = ["--protocol=prepared", "--client=2", "--rate=10"];
        let clients = Self {
            writers: WRITERS
                .into_iter()
                .zip([&billing, &server, &server])
                .map(|(run, server)| writer(run, server))
                .collect::<Result<_>>()?,
            mail: (mail.clone(), writer(("mail", ["--client=2", "--rate=10"].as_slice()), &mail)?),
            reader: pgbench(site, "reader", &application(site, READ_PORT)?, "SELECT 1;\n", &read)?,
            jdbc: jdbc(site, &server)?,
            pooled: patient_writers(server.clone())?,
            direct: Workload::start(Settings::paced(application(site, DIRECT_PORT)?))?,
            server,
        };
        let expected = [[Some((WRITERS.len() + 1).to_string())]];
        until("a row from each client", CONVERGED, || {
            let rows = clients.server.query("SELECT count(DISTINCT client) FROM events", STATEMENT)?;
            Ok(if rows == expected { Ok(()) } else { Err(format!("{rows:?}")) })
        })?;
        until("a row in the second database", CONVERGED, || {
            Ok(if mail.query("TABLE events", STATEMENT)?.is_empty() { Err("no row".to_owned()) } else { Ok(()) })
        })?;
        clients.lap()?;
        Ok(clients)
    }

    /// Waits for more commits, and returns the gaps since the last call.
    pub(super) fn lap(&self) -> Result<Gaps> {
        self.pooled.await_more(10, WAIT)?;
        self.direct.await_more(10, WAIT)?;
        Ok(Gaps { pooled: self.pooled.lap(), direct: self.direct.lap() })
    }

    /// Stops them. No client of the pooler may have seen an error, and no row may be lost.
    pub(super) fn finish(mut self) -> Result<usize> {
        let (pooled, direct) = (self.pooled.finish()?, self.direct.finish()?);
        let mut problems = Vec::new();
        if pooled.first_error.is_some() || !pooled.holds() {
            problems.push(format!("the writers through the pooler:\n{pooled}"));
        }
        if !direct.holds() {
            problems.push(format!("the writers on the direct port:\n{direct}"));
        }
        problems.extend(self.reader.stop_pgbench().err().map(|error| error.to_string()));
        let mut counts: Vec<_> =
            self.writers.iter_mut().map(|writer| (&self.server, writer.name, writer.stop_pgbench())).collect();
        let (mail, writer) = &mut self.mail;
        counts.push((&*mail, writer.name, writer.stop_pgbench()));
        counts.push((&self.server, JDBC, self.jdbc.stop_java()));
        let mut commits = pooled.acknowledged;
        for (server, name, count) in counts {
            let rows = server.query(&format!("SELECT count(*) FROM events WHERE client = '{name}'"), STATEMENT)?;
            match count {
                Ok(count) if rows == [[Some(count.to_string())]] => commits += count,
                Ok(count) => problems.push(format!("{name} committed {count} rows, but the table has {rows:?}")),
                Err(error) => problems.push(error.to_string()),
            }
        }
        ensure!(problems.is_empty(), "{}", problems.join("\n"));
        Ok(commits)
    }
}

impl fmt::Display for Gaps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (pooled, direct) = (self.pooled.as_secs_f64(), self.direct.as_secs_f64());
        write!(f, "pause {pooled:.2} s, {:.2} times the direct port's {direct:.2} s", pooled / direct)
    }
}

/// Does something while the clients run, and returns a note for the table.
pub(super) fn without_errors(site: &Site<'_>, work: impl FnOnce() -> Result<()>) -> Result<String> {
    let clients = Clients::start(site)?;
    work()?;
    let gaps = clients.lap()?;
    Ok(format!("0 errors in {} rows; {gaps}", clients.finish()?))
}

/// The lab's writers, with timeouts that outlast a failover.
pub(super) fn patient_writers(server: Server) -> Result<Workload> {
    Ok(Workload::start(Settings { connect_timeout: WAIT, statement_timeout: WAIT, ..Settings::paced(server) })?)
}

pub(crate) fn pgbench(
    site: &Site<'_>,
    name: &'static str,
    server: &Server,
    script: &str,
    options: &[&str],
) -> Result<Process> {
    let file = site.file(&format!("{name}.sql"));
    fs::write(&file, script)?;
    let mut command = libpq(site, load::PROGRAM, server);
    Process::spawn(name, command.args(["--no-vacuum", "--time=3600"]).args(options).arg("--file").arg(file))
}

fn jdbc(site: &Site<'_>, server: &Server) -> Result<Process> {
    let Server { address, user, password, database } = server;
    let file = site.file("Writer.java");
    fs::write(&file, include_str!("Writer.java"))?;
    let mut command = site.lab.controller("java");
    command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-classpath", "/usr/share/java/postgresql.jar"]);
    Process::spawn(
        JDBC,
        command.arg(file).arg(format!("jdbc:postgresql://{address}/{database}?user={user}&password={password}")),
    )
}

/// A client program. Dropping it kills it.
pub(crate) struct Process {
    name: &'static str,
    child: Option<Child>,
}

impl Process {
    pub(crate) fn spawn(name: &'static str, command: &mut Command) -> Result<Self> {
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        Ok(Self { name, child: Some(child.with_context(|| format!("starting {name}"))?) })
    }

    /// Writes to its standard input.
    pub(crate) fn send(&mut self, text: &str) -> Result<()> {
        let input = self.child.as_mut().and_then(|child| child.stdin.as_mut()).context("no standard input")?;
        input.write_all(text.as_bytes()).with_context(|| format!("{} has exited", self.name))
    }

    /// Closes its standard input, and returns its output if it exits with status 0.
    pub(crate) fn finish(&mut self) -> Result<String> {
        let output = self.child.take().context("it has already exited")?.wait_with_output()?;
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        ensure!(output.status.success(), "{} ended with {}:\n{stderr}", self.name, output.status);
        Ok(stdout)
    }

    pub(super) fn signal(&self, name: &str) -> Result<()> {
        let pid = self.child.as_ref().context("it has already exited")?.id();
        Command::new("sh").args(["-c", &format!("kill -{name} {pid}")]).status()?;
        Ok(())
    }

    /// SIGALRM ends a timed run early, after the current transactions. Returns their number.
    pub(crate) fn stop_pgbench(&mut self) -> Result<usize> {
        self.signal("ALRM")?;
        let output = self.finish()?;
        ensure!(output.contains("number of failed transactions: 0 "), "{}:\n{output}", self.name);
        Ok(usize::try_from(load::transactions(&output))?)
    }

    fn stop_java(&mut self) -> Result<usize> {
        let _reported_by_finish = self.send("\n");
        Ok(self.finish()?.trim().parse()?)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _already_exited = child.kill().and_then(|()| child.wait());
        }
    }
}
