//! The long groups: each takes at most 20 minutes, on release binaries and a cluster of its own.

use std::{path::Path, process::ExitCode, thread};

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;

use super::{
    releases::{RELEASES, Release},
    stages::{Stages, beside},
    suites::{self, Suite, Suites},
};
use crate::{shell, stage};

/// A long group.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Group {
    /// All process tests of the agent, with real PostgreSQL and ZooKeeper on loopback
    Agent,
    /// The essential faults of hosts, processes and networks, under load
    Faults,
    /// Invalid input, installation, rolling changes, a killed installer
    Install,
    /// restart, reboot, upgrade, replace and destroy, under load
    Lifecycle,
    /// TLS, unauthorized clients, secrets, rotation of the CA and of passwords
    Security,
    /// PITR, and the loss of ZooKeeper's data or of all database hosts
    Recovery,
    /// Dumps, CDC, subscriptions, JDBC and other clients through HAProxy and across a switchover
    Applications,
    /// From each release to this version, under load
    Upgrade,
    /// 10,000 simulated histories whose seeds depend on the commit
    Simulation,
    /// The lab itself: containers, virtual machines, the workload
    Lab,
}

/// Runs all groups, also after a failed one.
pub(super) fn run(groups: &[Group], section: Option<&str>) -> Result<ExitCode> {
    let mut groups = or_all(groups);
    let stages = Stages::new();
    let machines =
        if groups.contains(&Group::Lab) { pgha_lab::requirements::missing_machine_packages() } else { Vec::new() };
    let packages = || stages.run("packages", || suites::install_packages(&machines));
    let Some(suites) = beside(packages, || stages.run("build tests", Suites::build)) else {
        return Ok(stages.finish());
    };
    // Before the release build: a typo must not cost minutes.
    if let Some(section) = section {
        groups = with_section(&groups, section, &suites)?;
    }
    let needs_release = groups.iter().any(|group| !matches!(group, Group::Simulation | Group::Lab));
    let binaries =
        if needs_release { stages.run("release build", stage::build) } else { Some(suites.binaries.clone()) };
    if let Some(binaries) = binaries {
        for group in groups {
            group.run(&Run { stages: &stages, suites: &suites, binaries: &binaries, section });
        }
    }
    Ok(stages.finish())
}

/// Prints each group with its sections.
pub(super) fn list(groups: &[Group]) -> Result<()> {
    let suites = Suites::build()?;
    for group in or_all(groups) {
        println!("{}", group.name());
        for section in group.sections(&suites)? {
            println!("    {section}");
        }
    }
    Ok(())
}

fn or_all(groups: &[Group]) -> Vec<Group> {
    if groups.is_empty() { Group::value_variants() } else { groups }.to_vec()
}

fn with_section(groups: &[Group], section: &str, suites: &Suites) -> Result<Vec<Group>> {
    let mut found = Vec::new();
    for group in groups {
        if group.sections(suites)?.iter().any(|name| name == section) {
            found.push(*group);
        }
    }
    let names: Vec<_> = groups.iter().map(|group| group.name()).collect();
    let names = names.join(" ");
    ensure!(!found.is_empty(), "no section `{section}`; `cargo xtask test --long {names} --list` shows the sections");
    Ok(found)
}

/// What the groups of one run share.
struct Run<'a> {
    stages: &'a Stages,
    suites: &'a Suites,
    binaries: &'a Path,
    section: Option<&'a str>,
}

impl Group {
    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    fn sections(self, suites: &Suites) -> Result<Vec<String>> {
        match self {
            Self::Agent => suites.agent()?.tests(&[]),
            Self::Upgrade => Ok(RELEASES.iter().map(|release| release.name().to_owned()).collect()),
            Self::Simulation => Ok(Vec::new()),
            Self::Lab => Ok(lab_tests(suites)?.into_iter().flat_map(|(_, tests)| tests).collect()),
            Self::Faults | Self::Install | Self::Lifecycle | Self::Security | Self::Recovery | Self::Applications => {
                suites.cluster()?.sections(&self.name())
            }
        }
    }

    fn run(self, run: &Run<'_>) {
        let name = self.name();
        let stage = |work: &dyn Fn() -> Result<()>| _ = run.stages.run(&name, work);
        match self {
            Self::Agent => stage(&|| {
                let mut test = run.suites.agent()?.as_root(run.binaries);
                test.arg("--exact").args(run.section);
                shell::test(test)
            }),
            Self::Upgrade => {
                for release in RELEASES.iter().filter(|release| run.section.is_none_or(|name| name == release.name())) {
                    upgrade(run, release);
                }
            }
            Self::Simulation => stage(&|| simulate(run.suites)),
            Self::Lab => stage(&|| lab(run)),
            Self::Faults | Self::Install | Self::Lifecycle | Self::Security | Self::Recovery | Self::Applications => {
                stage(&|| {
                    let mut test = run.suites.cluster()?.group(&name, run.binaries);
                    test.envs(run.section.map(|section| ("PGHA_SECTION", section)));
                    shell::test(test)
                });
            }
        }
    }
}

fn upgrade(run: &Run<'_>, release: &Release) -> Option<()> {
    let directory = run.stages.run(&format!("build {}", release.name()), || release.build())?;
    run.stages.run(&format!("upgrade from {}", release.name()), || {
        let mut test = run.suites.cluster()?.group("upgrade", run.binaries);
        test.env("PGHA_RELEASE", directory).env("PGHA_SIM", run.suites.binaries.join("pgha-sim"));
        shell::test(test)
    })
}

/// Each commit gets seeds of its own, and always the same, so that a failure can be reproduced: `pgha-sim --seed N --trace`.
/// The debug binary is optimized; a faster one takes longer to build than it saves.
fn simulate(suites: &Suites) -> Result<()> {
    const HISTORIES: u64 = 10_000;
    let commit = shell::read(shell::git().args(["rev-parse", "HEAD"]))?;
    let from = commit.get(..12).and_then(|hex| u64::from_str_radix(hex, 16).ok()).context("reading the commit hash")?;
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let arguments = [format!("--seeds={HISTORIES}"), format!("--from={from}"), format!("--threads={threads}")];
    shell::run(shell::command(suites.binaries.join("pgha-sim")).args(arguments))
}

/// The lab's own tests, which a plain `cargo test` ignores, by suite.
fn lab_tests(suites: &Suites) -> Result<Vec<(&Suite, Vec<String>)>> {
    let cluster = suites.cluster()?;
    let own = suites.all.iter().filter(|suite| suite.package == cluster.package && suite.target != cluster.target);
    own.map(|suite| Ok((suite, suite.tests(&["--ignored"])?))).collect()
}

/// One test at a time: a machine has one lab.
fn lab(run: &Run<'_>) -> Result<()> {
    for (suite, mut tests) in lab_tests(run.suites)? {
        tests.retain(|test| run.section.is_none_or(|section| section == test));
        if !tests.is_empty() {
            let mut test = suite.as_root(run.binaries);
            test.args(["--ignored", "--test-threads=1", "--exact"]).args(tests);
            shell::test(test)?;
        }
    }
    Ok(())
}
