//! Overloads the machine with pgbench through HAProxy, restarting it whenever it exits.

use std::{
    path::Path,
    process::{Child, Command, Stdio},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

use tokio::sync::watch;

use super::clients::{Clients, should_stop};
use crate::{Error, Result, command, netns, sql::Server};

/// The Debian package that this machine must have.
pub const PACKAGE: &str = "postgresql-15";
/// Its pgbench.
pub const PROGRAM: &str = "/usr/lib/postgresql/15/bin/pgbench";
/// How many times pgbench's hundred thousand accounts.
const SCALE: u32 = 5;
/// Clients for each CPU. Few of them write at any moment: they wait for the standby.
const CLIENTS: usize = 8;
/// Leaves connections to others.
const MOST: usize = 96;
/// A client that loses its connection is out until the next run, so that runs are short.
const RUN: Duration = Duration::from_secs(15);
/// One that hangs for longer after its end is killed: clients whose server is gone may wait for it for ever.
const GRACE: Duration = Duration::from_secs(10);
/// Between two looks at a run.
const LOOK: Duration = Duration::from_millis(100);
/// Between two runs: without a primary they end at once.
const PAUSE: Duration = Duration::from_millis(500);

/// What the load came to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
pub struct Report {
    /// How many clients worked at once.
    pub clients: usize,
    /// Transactions of the runs that ended by themselves.
    pub transactions: u64,
    /// How often it was started.
    pub runs: u64,
    /// How often it ended with an error: a client had lost its connection, or found no server.
    pub broken: u64,
}

/// Running load. Dropping it tells it to stop, and does not wait.
#[derive(Debug)]
pub struct Load {
    report: Arc<Mutex<Report>>,
    clients: Clients,
}

impl Load {
    /// Makes pgbench's tables through `server`, and begins.
    pub fn start(server: &Server) -> Result<Self> {
        run(server, &["--initialize", "--quiet", &format!("--scale={SCALE}")])?;
        let processors = thread::available_parallelism().map_or(1, usize::from);
        let clients = (CLIENTS * processors).min(MOST);
        let report = Arc::new(Mutex::new(Report { clients, ..Report::default() }));
        let clients = Clients::start("load", {
            let (server, report) = (server.clone(), Arc::clone(&report));
            move |stopped| work(&server, clients, &report, stopped)
        })?;
        Ok(Self { report, clients })
    }

    /// Stops it.
    pub fn finish(self) -> Result<Report> {
        self.clients.end()?;
        let report = *lock(&self.report);
        Ok(report)
    }
}

/// Runs it again and again. What it starts is inside the lab's network as this thread is.
fn work(server: &Server, clients: usize, report: &Mutex<Report>, mut stop: watch::Receiver<bool>) -> Result<()> {
    netns::enter()?;
    let failed = |source| Error::Io { what: "running pgbench".to_owned(), source };
    let arguments = [
        "--no-vacuum".to_owned(),
        format!("--client={clients}"),
        format!("--time={}", RUN.as_secs()),
        // Readers use up the CPUs, writers the disks and the network.
        "--builtin=select-only".to_owned(),
        "--builtin=tpcb-like".to_owned(),
    ];
    let arguments = arguments.each_ref().map(String::as_str);
    while !should_stop(&mut stop) {
        let mut run = pgbench(server, &arguments);
        // Every client that is lost would be reported on standard error.
        let run = run.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().map_err(failed)?;
        let output = await_end(run, &mut stop).map_err(failed)?;
        let mut report = lock(report);
        report.runs += 1;
        report.broken += u64::from(!output.status.success() && !should_stop(&mut stop));
        report.transactions += transactions(&String::from_utf8_lossy(&output.stdout));
        drop(report);
        thread::sleep(PAUSE);
    }
    Ok(())
}

/// Waits for the end of a run, or brings it about.
fn await_end(mut run: Child, stop: &mut watch::Receiver<bool>) -> std::io::Result<std::process::Output> {
    let started = Instant::now();
    while run.try_wait()?.is_none() {
        if started.elapsed() > RUN + GRACE || should_stop(stop) {
            run.kill()?;
            break;
        }
        thread::sleep(LOOK);
    }
    run.wait_with_output()
}

fn pgbench(server: &Server, arguments: &[&str]) -> Command {
    let mut pgbench = server.program(PROGRAM);
    pgbench.args(arguments).arg(format!("dbname={} tcp_user_timeout=10000", server.database));
    pgbench
}

/// Runs a script with pgbench, and returns its transactions per second without the logins.
pub(crate) fn commit_rate(server: &Server, script: &Path, clients: u32, seconds: u32) -> Result<f64> {
    let (file, clients) = (format!("--file={}", script.display()), format!("--client={clients}"));
    measure(server, &["--no-vacuum", "--protocol=prepared", &file, &clients, &format!("--time={seconds}")])
}

/// Runs pgbench, and returns its report.
pub(crate) fn run(server: &Server, arguments: &[&str]) -> Result<String> {
    let mut run = pgbench(server, arguments);
    netns::within(|| command::run(&mut run))?
}

/// Runs pgbench, and returns its transactions per second.
pub(crate) fn measure(server: &Server, arguments: &[&str]) -> Result<f64> {
    let output = run(server, arguments)?;
    rate(&output).ok_or_else(|| Error::State(format!("pgbench reported no rate:\n{output}")))
}

/// The transactions per second in pgbench's report.
pub(crate) fn rate(output: &str) -> Option<f64> {
    output.lines().find_map(|line| line.strip_prefix("tps = ")?.split(' ').next()?.parse().ok())
}

/// The number of transactions in pgbench's report.
pub fn transactions(output: &str) -> u64 {
    let count = |line: &str| {
        // With `--transactions`, a slash and the planned number follow.
        line.strip_prefix("number of transactions actually processed: ")?.split('/').next()?.trim().parse().ok()
    };
    output.lines().find_map(count).unwrap_or(0)
}

/// No holder of the lock can leave the report half written.
fn lock(report: &Mutex<Report>) -> MutexGuard<'_, Report> {
    report.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_are_read_from_the_output_of_pgbench() {
        let output = "pgbench (15.5)\ntransaction type: multiple scripts\n\
                    number of transactions actually processed: 1234\nlatency average = 1 ms\n\
                    SQL script 1: <builtin: TPC-B (sort of)>\n";
        assert_eq!((transactions(output), transactions("pgbench: error\n")), (1234, 0));
        assert_eq!(transactions("number of transactions actually processed: 9/10"), 9);
    }
}
