//! The project's own chores: `cargo xtask demo`, `cargo xtask test`, `cargo xtask faults`, `cargo xtask soak`,
//! `cargo xtask interrupt`, `cargo xtask bench`, `cargo xtask lab …`.

mod bench;
mod circles;
mod coverage;
mod demo;
mod faults;
mod interrupt;
mod operator;
mod packages;
mod played;
mod report;
mod shell;
mod soak;
mod stage;
mod test;

use std::{path::PathBuf, process::ExitCode};

use anyhow::{Context, Result};
use clap::{Parser, Subcommand};

/// Chores of this repository.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask", max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    chore: Chore,
}

#[derive(Subcommand)]
enum Chore {
    /// Install a highly available cluster on hosts made for it, and power off its primary
    Demo {
        /// Leave the cluster running at the end
        #[arg(long)]
        keep: bool,
        /// Play the years after that instead: restarts, upgrades, reboots, other keys, other hosts, and the end
        #[arg(long, conflicts_with = "keep")]
        life: bool,
        /// The packages are there, and the programs are built here: set when this calls itself through sudo
        #[arg(long, hide = true)]
        programs: Option<PathBuf>,
    },
    /// Run the gate: lints, unit tests, the simulator, process tests, and one story on lab hosts. `--long` runs the rest
    Test(test::Options),
    /// Play every fault of hosts, processes, networks and the ensemble on a cluster under load, and report on it
    Faults(faults::Options),
    /// Play faults at random on a cluster with more load than it can bear, then see that it is left alone without them
    Soak(soak::Options),
    /// Kill the installer in the midst of its verbs, at random, and see that the next run finishes what it had begun
    Interrupt(interrupt::Options),
    /// Measure what faults cost clients, beside Patroni on the same kind of hosts
    Bench(bench::Options),
    /// Find files that need each other in a ring
    Circles,
    /// Count the lines of the rules that unit tests and simulated histories run through; under 95 % is an error
    Coverage,
    /// Test hosts: up, down, status, exec, power-off … (`cargo xtask lab help`)
    #[command(disable_help_flag = true)]
    Lab {
        /// Passed on to pgha-lab
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
}

fn main() -> ExitCode {
    let chore = Cli::parse().chore;
    // The lab tells on standard error what it does.
    tracing_subscriber::fmt().with_writer(std::io::stderr).without_time().with_target(false).with_level(false).init();
    match act(chore) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("\nxtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn act(chore: Chore) -> Result<ExitCode> {
    match chore {
        Chore::Demo { keep, life, programs } => demo::run(keep, life, programs),
        Chore::Test(options) => test::run(&options),
        Chore::Faults(options) => faults::run(&options),
        Chore::Soak(options) => soak::run(&options),
        Chore::Interrupt(options) => interrupt::run(&options),
        Chore::Bench(options) => bench::run(&options),
        Chore::Circles => circles::run().map(|()| ExitCode::SUCCESS),
        Chore::Coverage => coverage::run(),
        Chore::Lab { arguments } => {
            let built = shell::programs(shell::cargo().args(["build", "--quiet", "--package", "pgha-lab"]))?;
            let program = built.first().context("cargo built no pgha-lab")?;
            let status = shell::as_root(program).args(arguments).status()?;
            Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::from(shell::code(status)) })
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::Cli;

    #[test]
    fn the_command_line_is_sound() {
        Cli::command().debug_assert();
    }
}
