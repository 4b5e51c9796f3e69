//! `cargo xtask test`: every check and test of the repository, from fast to real.

use std::{path::PathBuf, process::ExitCode, time::Instant};

use anyhow::{Context, Result};

use crate::{circles, packages, shell, stage};

/// For the tests that run real servers, and scripts for hosts, on this machine.
const SERVERS: [&str; 6] = ["curl", "default-jre-headless", "haproxy", "pgbackrest", "postgresql-15", "zookeeper"];

/// Cargo's words for the tests of programs. With fewer packages it would choose other features of their dependencies, and build all
/// of that once more.
const TESTS: [&str; 3] = ["test", "--workspace", "--test=*"];

/// A part's name and what it does.
type Part = (&'static str, fn() -> Result<()>);

const PARTS: [Part; 8] = [
    ("packages", install),
    ("format", || shell::run(shell::cargo().args(["fmt", "--all", "--check"]))),
    ("lints", || {
        shell::run(shell::cargo().args(["clippy", "--workspace", "--all-targets", "--quiet", "--", "-D", "warnings"]))
    }),
    ("circles of files", circles::run),
    ("unit tests", unit),
    ("process tests", process),
    ("simulated histories", simulate),
    ("tests on lab hosts", lab),
];

/// Runs all parts, also after a failed one, and ends with what each took and what was wrong.
pub(crate) fn run() -> Result<ExitCode> {
    pgha_lab::requirements::check_system()?;
    let mut results = Vec::new();
    for (name, work) in PARTS {
        eprintln!("\n── {name}");
        let started = Instant::now();
        let result = work();
        if let Err(error) = &result {
            eprintln!("{error:#}");
        }
        results.push((name, started.elapsed(), result));
    }
    println!("\n{:<26} {:>8}  result", "part", "seconds");
    for (name, took, result) in &results {
        let verdict = if result.is_ok() { "ok" } else { "FAILED" };
        println!("{name:<26} {:>8.1}  {verdict}", took.as_secs_f64());
    }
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
    shell::run(shell::command(programs()?.join("pgha-sim")).args(seeds))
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

/// Tests on lab hosts, one at a time: there is one lab. A plain `cargo test` ignores them. It also ignores a test that only measures,
/// which is left out here.
fn lab() -> Result<()> {
    let mut test = shell::cargo_as_root();
    test.args(TESTS).args(["--no-fail-fast", "--", "--ignored", "--skip=how_long_writes_take", "--test-threads=1"]);
    test.env("PGHA_BIN_DIR", stage::build()?);
    shell::test(test)
}
