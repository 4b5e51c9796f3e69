//! `cargo xtask`: the development tasks of this repository, such as the demo, the tests and the benchmark.

mod bench;
mod circles;
mod coverage;
mod demo;
mod disturb;
mod durable;
mod faults;
mod interrupt;
mod operator;
mod package;
mod packages;
mod provenance;
mod publish;
mod report;
mod shell;
mod soak;
mod stage;
mod test;
mod trial;

use std::{path::PathBuf, process::ExitCode};

use anyhow::{Context, Result};
use clap::{Parser, Subcommand};
use pgha_lab::release::{self, Debian};

/// Run the demo, the tests and the benchmarks of pgha.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask", max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    task: Task,
    /// Debian release of the lab hosts [default: 12, and 13 for `test --long`]
    #[arg(long, global = true, value_enum, value_name = "RELEASE")]
    debian: Option<Debian>,
}

#[derive(Subcommand)]
enum Task {
    /// Install a cluster in containers, cut the primary's power, and show the failover
    Demo {
        /// Leave the cluster running at the end
        #[arg(long)]
        keep: bool,
        /// Show maintenance instead: restart, upgrade, reboot, credential rotation, host replacement, destroy
        #[arg(long, conflicts_with = "keep")]
        life: bool,
        /// Use the binaries in this directory and install no packages; set when xtask reruns itself with sudo
        #[arg(long, hide = true)]
        programs: Option<PathBuf>,
    },
    /// Run the gate: lints, unit tests, the simulator, process tests, and one scenario on lab hosts. `--long` runs the rest
    Test(test::Options),
    /// Inject host, process, network and ZooKeeper faults into a cluster under load, and write a report
    Faults(faults::Options),
    /// Stall, pause or disconnect parts of a cluster for some seconds, and count the sessions that end
    Disturb(disturb::Options),
    /// Inject random faults into an overloaded cluster, then check that the load alone causes no failover
    Soak(soak::Options),
    /// Kill the installer at random points, and check that the next run completes the command
    Interrupt(interrupt::Options),
    /// Measure the write outage after each fault and the cost of each disturbance, for pgha and for Patroni
    Bench(bench::Options),
    /// Generate the figures of the manual and the README from reports of `bench`
    Publish(publish::Options),
    /// Build a Debian package and a tarball, with checksums
    Package(package::Options),
    /// Find import cycles between source files
    Circles,
    /// Measure the line coverage of pgha-core by unit tests and the simulator; fail below 95%
    Coverage,
    /// Manage lab hosts and inject faults by hand (see `cargo xtask lab help`)
    #[command(disable_help_flag = true)]
    Lab {
        /// Arguments for pgha-lab
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
}

fn main() -> ExitCode {
    let Cli { task, debian } = Cli::parse();
    release::select(debian.unwrap_or_else(|| match &task {
        Task::Test(options) => options.default_release(),
        _ => Debian::default(),
    }));
    // The lab logs its progress to standard error.
    tracing_subscriber::fmt().with_writer(std::io::stderr).without_time().with_target(false).with_level(false).init();
    match act(task) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("\nxtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn act(task: Task) -> Result<ExitCode> {
    match task {
        Task::Demo { keep, life, programs } => demo::run(keep, life, programs),
        Task::Test(options) => test::run(&options),
        Task::Faults(options) => faults::run(&options),
        Task::Disturb(options) => disturb::run(&options),
        Task::Soak(options) => soak::run(&options),
        Task::Interrupt(options) => interrupt::run(&options),
        Task::Bench(options) => bench::run(&options),
        Task::Publish(options) => publish::run(&options),
        Task::Package(options) => package::run(&options),
        Task::Circles => circles::run().map(|()| ExitCode::SUCCESS),
        Task::Coverage => coverage::run(),
        Task::Lab { arguments } => {
            let built = shell::programs(shell::cargo().args(["build", "--quiet", "--package", "pgha-lab"]))?;
            let program = built.first().context("cargo built no pgha-lab")?;
            let status = shell::as_root(program)
                .arg(format!("--debian={}", release::current().name()))
                .args(arguments)
                .status()?;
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
