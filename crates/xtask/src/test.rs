//! `cargo xtask test`: every check and test of the repository, from fast to real.

use std::{
    panic,
    path::PathBuf,
    process::{Command, ExitCode},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};

use crate::{circles, packages, shell, stage};

/// For the tests that run real servers, and scripts for hosts, on this machine.
const SERVERS: [&str; 6] = ["curl", "default-jre-headless", "haproxy", "pgbackrest", "postgresql-15", "zookeeper"];

/// Cargo's words for the tests of programs. With fewer packages it would choose other features of their dependencies, and build all
/// of that once more.
const TESTS: [&str; 3] = ["test", "--workspace", "--test=*"];

/// The test that installs a cluster, and plays its life.
const CLUSTER: &str = "a_cluster_made_from_bare_hosts_outlives_its_faults";

/// A part's name and what it does.
type Part = (&'static str, fn() -> Result<()>);

/// A part's name, how long it took, and what came of it.
type Done = (&'static str, Duration, Result<()>);

/// Parts that run one after the other, and one that runs beside them.
///
/// Two parts run at once only where one of them leaves a processor idle. Tests of a cluster have the machine to themselves: its
/// leases would end while it waits for a processor.
struct Round {
    parts: &'static [Part],
    beside: Option<Part>,
}

const ROUNDS: [Round; 5] = [
    Round {
        parts: &[
            ("format", || shell::run(shell::cargo().args(["fmt", "--all", "--check"]))),
            ("lints", lint),
            ("circles of files", circles::run),
            ("build of the tests", || programs().map(drop)),
        ],
        beside: Some(("packages", install)),
    },
    Round { parts: &[("release build", || stage::build().map(drop))], beside: Some(("images of hosts", images)) },
    Round { parts: &[("unit tests", unit), ("process tests", process)], beside: None },
    Round { parts: &[("tests of the lab", lab)], beside: Some(("simulated histories", simulate)) },
    Round { parts: &[("a cluster on lab hosts", cluster)], beside: None },
];

impl Round {
    fn run(&self) -> Vec<Done> {
        thread::scope(|scope| {
            let beside = self.beside.map(|part| scope.spawn(move || run_part(part)));
            let mut done: Vec<Done> = self.parts.iter().copied().map(run_part).collect();
            done.extend(beside.map(|part| part.join().unwrap_or_else(|panic| panic::resume_unwind(panic))));
            done
        })
    }
}

fn run_part((name, work): Part) -> Done {
    eprintln!("\n── {name}");
    let started = Instant::now();
    let result = work();
    if let Err(error) = &result {
        eprintln!("{name}: {error:#}");
    }
    (name, started.elapsed(), result)
}

/// Runs all parts, also after a failed one, and ends with what each took and what was wrong.
pub(crate) fn run() -> Result<ExitCode> {
    pgha_lab::requirements::check_system()?;
    let started = Instant::now();
    let results: Vec<Done> = ROUNDS.iter().flat_map(Round::run).collect();
    println!("\n{:<26} {:>8}  result", "part", "seconds");
    for (name, took, result) in &results {
        let verdict = if result.is_ok() { "ok" } else { "FAILED" };
        println!("{name:<26} {:>8.1}  {verdict}", took.as_secs_f64());
    }
    println!("{:<26} {:>8.1}", "all, some at once", started.elapsed().as_secs_f64());
    let failed = results.iter().filter_map(|(name, _, result)| Some((name, result.as_ref().err()?)));
    for (name, error) in failed.clone() {
        println!("\n{name}: {error:#}");
    }
    Ok(if failed.count() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn install() -> Result<()> {
    let lab = pgha_lab::requirements::missing_packages();
    let machines = pgha_lab::requirements::missing_machine_packages();
    packages::ensure(&[&lab[..], &machines, &SERVERS].concat())
}

fn lint() -> Result<()> {
    shell::run(shell::cargo().args(["clippy", "--workspace", "--all-targets", "--quiet", "--", "-D", "warnings"]))
}

/// The first test that needs an image would build it, with nothing beside it.
fn images() -> Result<()> {
    shell::run(shell::as_root(programs()?.join("pgha-lab")).args(["image", "--machines"]))
}

/// Seeds that no run has seen before this commit; the fixed ones are among the unit tests. A commit always plays the same
/// ones, so that what fails somewhere fails everywhere. A failing seed is printed: `pgha-sim --seed N --trace`. Git is told that the clone may
/// be somebody else's: root's call for a user is no reason to fail. The program is that of the tests: a faster one takes longer to build than
/// it saves.
fn simulate() -> Result<()> {
    const HISTORIES: u64 = 10_000;
    let commit = shell::read(shell::command("git").args(["-c", "safe.directory=*", "rev-parse", "HEAD"]))?;
    let from =
        commit.get(..12).and_then(|hex| u64::from_str_radix(hex, 16).ok()).context("reading the commit's name")?;
    let seeds = [format!("--seeds={HISTORIES}"), format!("--from={from}")];
    // One processor is the emulated machine's.
    let threads = thread::available_parallelism().map_or(1, |all| (all.get() - 1).max(1));
    shell::run(shell::command(programs()?.join("pgha-sim")).args(seeds).arg(format!("--threads={threads}")))
}

/// The directory of the programs as their tests have them built.
fn programs() -> Result<PathBuf> {
    shell::directory(&shell::programs(shell::cargo().args(TESTS).args(["--no-run", "--quiet"]))?, "pgha-guard")
}

/// Tests of functions, as the caller.
fn unit() -> Result<()> {
    for tests in [&["--lib", "--bins"][..], &["--doc"]] {
        let mut test = shell::cargo();
        test.args(["test", "--workspace", "--quiet"]).args(tests);
        shell::test(test)?;
    }
    Ok(())
}

/// Tests of programs. Some start servers that have a user of their own, so all are run as root; none may pass itself over.
fn process() -> Result<()> {
    let mut test = shell::cargo_as_root();
    test.args(TESTS).args(["--quiet", "--no-fail-fast"]);
    test.env("PGHA_BIN_DIR", programs()?).env("PGHA_TEST_ALL", "1");
    shell::test(test)
}

/// The lab's own tests, and any other on lab hosts but the cluster's. A test that only measures is left out.
fn lab() -> Result<()> {
    let mut test = on_hosts()?;
    test.args(["--skip", CLUSTER, "--skip=how_long_writes_take"]);
    shell::test(test)
}

fn cluster() -> Result<()> {
    let mut test = on_hosts()?;
    test.arg(CLUSTER);
    shell::test(test)
}

/// Tests on lab hosts, one at a time: there is one lab. A plain `cargo test` ignores them.
fn on_hosts() -> Result<Command> {
    let mut test = shell::cargo_as_root();
    test.args(TESTS).args(["--no-fail-fast", "--", "--ignored", "--test-threads=1"]);
    test.env("PGHA_BIN_DIR", stage::build()?);
    Ok(test)
}
