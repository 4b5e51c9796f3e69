//! The long groups, which run on release binaries.

use std::{
    env, fs,
    path::Path,
    process::{Command, ExitCode},
    thread,
};

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use pgha_lab::peer::Programs;
use pgha_lab::release::{self, Debian};

use super::{
    cargo_install, conda,
    gate::AGENT_TESTS,
    releases::{RELEASES, Release},
    stages::{REPORT, Stages, beside},
    suites::{self, Suite, Suites, Targets},
    versions::POSTGRES,
};
use crate::{package, packages, shell, stage};

/// The sections of the group `package`.
const DEB: &str = "deb";
const CARGO_INSTALL: &str = "cargo-install";
/// The sections of the group `major` that do not share its cluster.
const PAIRS: &str = "pairs";
const DEBIAN_13: &str = "debian-13";
/// The sections of the group `applications` that install a layout of `init`.
const LAYOUTS: [&str; 3] = ["virtual-ip", "app-host", "multi-host"];
/// A section of the group `versions`.
const HAPROXY: &str = "haproxy-3";
/// The section of the group `newest` that does not share its cluster.
const ADOPTION: &str = "adoption";
/// If both groups of a pair run, the second takes over the cluster that the first leaves healthy.
const SHARED: [(Group, Group); 6] = [
    (Group::Install, Group::Faults),
    (Group::Fitness, Group::Disturbances),
    (Group::Disturbances, Group::Neighbors),
    (Group::Monitoring, Group::Security),
    (Group::Security, Group::Lifecycle),
    (Group::Recovery, Group::Workflows),
];

/// A long group. They run in this order.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Group {
    /// The process tests of the agent that the gate omits, with real PostgreSQL and ZooKeeper on loopback
    Agent,
    /// The unit and process tests that are too slow for the gate, and the simulator's full sweep
    Slow,
    /// Invalid input, package sources, installation, rolling changes, a killed installer
    Install,
    /// The essential faults of hosts, processes and networks, under load
    Faults,
    /// A successor that cannot be promoted, restarted or reached; a reverted snapshot
    Fitness,
    /// Stalls, pauses and outages that must end no session; a frozen primary; the failover delay
    Disturbances,
    /// Faults and routine administration of the services beside pgha
    Neighbors,
    /// The synchronous standby in another zone, and the power loss of the primary's whole zone
    Zones,
    /// On Debian testing: sudo-rs, uutils, ufw, firewalld, unattended upgrades, legacy time zone names
    HostTools,
    /// Prometheus with the generated alerts and dashboard, the status page in Chromium, and the drill
    Monitoring,
    /// TLS, unauthorized clients, secrets, rotation of the CA and of passwords
    Security,
    /// restart, reboot, upgrade, replace and destroy, under load
    Lifecycle,
    /// The cluster of `init` leaks nothing, loses nothing, and does what its inventory says
    Defaults,
    /// The questions of a DBA on call, each answered by one command, on the cluster of `init`
    OnCall,
    /// The loss of the secrets file and the PKI directory, and hosts whose addresses change
    ControlNode,
    /// The loss of two of three members with their ZooKeeper servers, and their return
    Recover,
    /// PITR, restore tests, and the loss of ZooKeeper's data or of all database hosts
    Recovery,
    /// The installer is killed at each step of each workflow
    Workflows,
    /// Backups, asynchronous archiving, S3, and the loss of every host
    Repositories,
    /// Dumps, CDC, subscriptions, JDBC and other clients through HAProxy; the loss of a host in each layout of `init`
    Applications,
    /// PgBouncer and the virtual IP on Debian 13: maintenance without client errors
    Pooler,
    /// Two sites 30 ms apart: switchovers between them, a cut link, the loss of a site, a foreign source
    Sites,
    /// Debian's PostgreSQL and Patroni, adopted in place and to new hosts: cutover, way back, interruptions
    Adoption,
    /// Roles and grants, authentication, hooks, a delayed standby, IPv6, and hosts without a package source
    Inventory,
    /// Ten times the size: 20 GB, 100,000 tables, 2,000 connections, and seven members
    Scale,
    /// The major upgrade from 15 to 17 on lab hosts, other pairs as process tests, and the move from Debian 12 to 13
    Major,
    /// The installer is killed at random points of each command, under load
    Interrupt,
    /// From each release to this version, under load
    Upgrade,
    /// A cluster on Debian 12 with PostgreSQL 15, and process tests on HAProxy 3.0 and on PostgreSQL 16 to 19
    Versions,
    /// On Debian testing: installation, the main faults, backups, S3, restores, the pooler, and an adoption of Patroni
    Newest,
    /// On hosts without apt and with Red Hat's layout: a missing program, failovers, S3, restores, the pooler
    NoApt,
    /// A cluster installed from the Debian package, and one from `cargo install --git`
    Package,
    /// The transcripts of the quickstart and of the PITR guide
    Manual,
    /// 10,000 simulated histories whose seeds depend on the commit
    Simulation,
    /// The lab itself: containers, virtual machines, the workload
    Lab,
}

/// Runs all groups, also after a failed one.
pub(super) fn run(groups: &[Group], section: Option<&str>, is_debug: bool) -> Result<ExitCode> {
    let mut groups = or_all(groups);
    let stages = Stages::new(&shell::target_directory()?)?;
    let machines =
        if groups.contains(&Group::Lab) { pgha_lab::requirements::missing_machine_packages() } else { Vec::new() };
    let packages = || stages.run("packages", || suites::install_packages(&machines));
    let Some(((), suites)) = beside(packages, || stages.run("build tests", || Suites::build(Targets::All))) else {
        return Ok(stages.finish());
    };
    // Before the release build: a typo must not cost minutes.
    if let Some(section) = section {
        groups = with_section(&groups, section, &suites)?;
    }
    let needs_release =
        !is_debug && groups.iter().any(|group| !matches!(group, Group::Slow | Group::Simulation | Group::Lab));
    let binaries =
        if needs_release { stages.run("release build", stage::build) } else { Some(suites.binaries.clone()) };
    let Some(binaries) = binaries else { return Ok(stages.finish()) };
    let is_complete = section.is_none() && ["PGHA_KEEP", "PGHA_ATTACH"].iter().all(|name| env::var_os(name).is_none());
    let mut takes_over = false;
    for (index, group) in groups.iter().enumerate() {
        let hands_over = is_complete && groups.get(index + 1).is_some_and(|next| SHARED.contains(&(*group, *next)));
        let run = Run { stages: &stages, suites: &suites, binaries: &binaries, section, hands_over, takes_over };
        if is_complete {
            takes_over = stages.group(&group.name(), || group.run(&run)) && hands_over;
        } else {
            group.run(&run);
        }
    }
    Ok(stages.finish())
}

/// Prints the last recorded time of these groups.
pub(super) fn times(groups: &[Group]) -> Result<()> {
    let path = shell::target_directory()?.join(REPORT);
    let report = fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
    let names: Vec<_> = or_all(groups).into_iter().map(Group::name).collect();
    println!("{}", super::times::summary(&report, &names));
    Ok(())
}

/// Prints each group with its sections.
pub(super) fn list(groups: &[Group]) -> Result<()> {
    let suites = Suites::build(Targets::All)?;
    for group in or_all(groups) {
        println!("{}", group.name());
        for section in group.sections(&suites)? {
            println!("    {section}");
        }
    }
    Ok(())
}

/// `scale` runs only on request.
fn or_all(groups: &[Group]) -> Vec<Group> {
    let is_wanted = |group: &Group| if groups.is_empty() { *group != Group::Scale } else { groups.contains(group) };
    Group::value_variants().iter().copied().filter(is_wanted).collect()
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

/// What a group runs with.
struct Run<'a> {
    stages: &'a Stages,
    suites: &'a Suites,
    binaries: &'a Path,
    section: Option<&'a str>,
    hands_over: bool,
    takes_over: bool,
}

impl Run<'_> {
    fn stage(&self, name: &str, work: impl FnOnce() -> Result<()>) {
        self.stages.run(name, work);
    }

    fn includes(&self, section: &str) -> bool {
        self.section.is_none_or(|only| only == section)
    }

    /// The command for a whole group of the cluster suite.
    fn lab(&self, group: &str, debian: Debian) -> Result<Command> {
        let mut test = self.suites.cluster()?.group(group, debian, self.binaries);
        test.env("PGHA_REPORT", &self.stages.path);
        test.envs(self.hands_over.then_some(("PGHA_HAND_OVER", "1")));
        test.envs(self.takes_over.then_some(("PGHA_TAKE_OVER", "1")));
        Ok(test)
    }

    /// The same for its selected section.
    fn on_hosts(&self, group: &str, debian: Debian) -> Result<Command> {
        let mut test = self.lab(group, debian)?;
        test.envs(self.section.map(|section| ("PGHA_SECTION", section)));
        Ok(test)
    }

    /// The same for a group that starts an S3 server.
    fn with_s3(&self, group: &str, debian: Debian) -> Result<Command> {
        let mut test = self.on_hosts(group, debian)?;
        test.env("PGHA_SEAWEEDFS", conda::ensure("seaweedfs", "weed")?.join("weed"));
        Ok(test)
    }
}

impl Group {
    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    fn sections(self, suites: &Suites) -> Result<Vec<String>> {
        match self {
            Self::Agent => suites.agent()?.tests(&[]),
            Self::Upgrade => Ok(RELEASES.iter().map(|release| release.name().to_owned()).collect()),
            Self::Versions => {
                let mut sections = suites.cluster()?.sections(&self.name())?;
                sections.push(HAPROXY.to_owned());
                sections.extend(POSTGRES.map(|postgres| postgres.name()));
                Ok(sections)
            }
            Self::Adoption | Self::Inventory | Self::Scale => {
                let mut sections = Vec::new();
                for case in suites.cluster()?.cases(&self.name())? {
                    let steps = suites.cluster()?.sections(&format!("{}-{case}", self.name()))?;
                    sections.push(case.clone());
                    sections.extend(steps.iter().map(|step| format!("{case}/{step}")));
                }
                Ok(sections)
            }
            Self::Major => {
                Ok([suites.cluster()?.sections("major")?, [PAIRS, DEBIAN_13].map(str::to_owned).into()].concat())
            }
            Self::Applications => {
                Ok([suites.cluster()?.sections("applications")?, LAYOUTS.map(str::to_owned).into()].concat())
            }
            Self::Newest => Ok([suites.cluster()?.sections("newest")?, vec![ADOPTION.to_owned()]].concat()),
            Self::Package => Ok([DEB, CARGO_INSTALL].map(str::to_owned).into()),
            Self::Interrupt | Self::Simulation => Ok(Vec::new()),
            Self::Lab | Self::Slow => {
                Ok(self.ignored_tests(suites)?.into_iter().flat_map(|(_, tests)| tests).collect())
            }
            Self::Faults
            | Self::Disturbances
            | Self::Fitness
            | Self::Zones
            | Self::Neighbors
            | Self::HostTools
            | Self::Install
            | Self::Lifecycle
            | Self::Workflows
            | Self::Defaults
            | Self::OnCall
            | Self::Security
            | Self::Recover
            | Self::Recovery
            | Self::Repositories
            | Self::ControlNode
            | Self::Pooler
            | Self::Sites
            | Self::Monitoring
            | Self::NoApt
            | Self::Manual => suites.cluster()?.sections(&self.name()),
        }
    }

    /// The tests that a plain `cargo test` ignores, by suite: the lab's own for `lab`, and the others for `slow`. Those of the
    /// two cluster suites have their own groups.
    fn ignored_tests(self, suites: &Suites) -> Result<Vec<(&Suite, Vec<String>)>> {
        let cluster = suites.cluster()?;
        let is_wanted = |suite: &&Suite| (suite.package == cluster.package) == (self == Self::Lab);
        let wanted = suites.all.iter().filter(|suite| suite.target != cluster.target).filter(is_wanted);
        wanted.map(|suite| Ok((suite, suite.tests(&["--ignored"])?))).collect()
    }

    /// One test at a time: a machine has one lab, and the slow tests measure time.
    fn run_ignored(self, run: &Run<'_>) -> Result<()> {
        for (suite, mut tests) in self.ignored_tests(run.suites)? {
            tests.retain(|test| run.includes(test));
            if !tests.is_empty() {
                let mut test = suite.as_root(run.binaries);
                test.args(["--ignored", "--test-threads=1", "--exact"]).args(tests);
                shell::test(test)?;
            }
        }
        Ok(())
    }

    fn run(self, run: &Run<'_>) {
        let name = self.name();
        let stage = |work: &dyn Fn() -> Result<()>| run.stage(&name, work);
        match self {
            Self::Agent => stage(&|| {
                let mut test = run.suites.agent()?.as_root(run.binaries);
                test.arg("--exact").args(run.section);
                if run.section.is_none() {
                    test.args(AGENT_TESTS.iter().flat_map(|name| ["--skip", *name]));
                }
                shell::test(test)
            }),
            Self::Interrupt => stage(&|| {
                let debian = format!("--debian={}", release::current().name());
                let mut xtask = shell::command(run.suites.binaries.join("xtask"));
                shell::run(xtask.args(["interrupt", "--rounds=1", &debian, "--programs"]).arg(run.binaries))
            }),
            Self::Upgrade => {
                for release in RELEASES.iter().filter(|release| run.includes(release.name())) {
                    upgrade(run, release);
                }
            }
            Self::Repositories => stage(&|| shell::test(run.with_s3(&name, release::current())?)),
            Self::Newest => newest(run),
            Self::NoApt => stage(&|| {
                packages::ensure(&["libpostgresql-jdbc-java"])?;
                let mut test = run.with_s3(&name, Debian::NoApt)?;
                test.env("MAMBA_EXE", conda::micromamba().context("the hosts' image needs micromamba in PATH")?);
                shell::test(test)
            }),
            Self::Pooler => stage(&|| {
                packages::ensure(&["libpostgresql-jdbc-java"])?;
                shell::test(run.on_hosts(&name, Debian::Trixie)?)
            }),
            Self::HostTools => stage(&|| shell::test(run.on_hosts(&name, Debian::Testing)?)),
            Self::Monitoring => stage(&|| {
                packages::ensure(&["chromium", "fonts-dejavu-core"])?;
                shell::test(run.on_hosts(&name, release::current())?)
            }),
            Self::Adoption => cases(run, &name, &[Programs::PACKAGE]),
            Self::Inventory | Self::Scale => cases(run, &name, &[]),
            Self::Applications => applications(run),
            Self::Major => major(run),
            Self::Versions => versions(run),
            Self::Package => packages(run),
            Self::Simulation => stage(&|| simulate(run.suites)),
            Self::Lab | Self::Slow => stage(&|| self.run_ignored(run)),
            Self::Faults
            | Self::Disturbances
            | Self::Fitness
            | Self::Zones
            | Self::Neighbors
            | Self::Install
            | Self::Lifecycle
            | Self::Workflows
            | Self::Defaults
            | Self::OnCall
            | Self::Security
            | Self::ControlNode
            | Self::Recover
            | Self::Recovery
            | Self::Sites
            | Self::Manual => {
                stage(&|| shell::test(run.on_hosts(&name, release::current())?));
            }
        }
    }
}

/// Runs a group whose cases have hosts of their own. A section is `CASE` or `CASE/STEP`.
fn cases(run: &Run<'_>, group: &str, needed: &[&str]) {
    let prepare = || packages::ensure(needed).and_then(|()| run.suites.cluster()?.cases(group));
    let cases = run.stages.run(&format!("prepare {group}"), prepare).unwrap_or_default();
    let (only, step) = run.section.and_then(|section| section.split_once('/')).unzip();
    for case in cases.iter().filter(|case| run.includes(case) || only == Some(case)) {
        let name = format!("{group}-{case}");
        // This case selects its release itself.
        let debian = if name == "inventory-offline-major" { Debian::Trixie } else { release::current() };
        run.stage(&name, || {
            let mut test = run.lab(&name, debian)?;
            test.envs(step.map(|step| ("PGHA_SECTION", step)));
            shell::test(test)
        });
    }
}

fn applications(run: &Run<'_>) {
    if run.section.is_none_or(|section| !LAYOUTS.contains(&section)) {
        run.stage("applications", || shell::test(run.on_hosts("applications", release::current())?));
    }
    for layout in LAYOUTS.into_iter().filter(|layout| run.includes(layout)) {
        let name = format!("applications-{layout}");
        run.stage(&name, || {
            packages::ensure(&["libpostgresql-jdbc-java"])?;
            shell::test(run.lab(&name, release::current())?)
        });
    }
}

fn major(run: &Run<'_>) {
    if !matches!(run.section, Some(PAIRS | DEBIAN_13)) {
        run.stage("major", || shell::test(run.on_hosts("major", Debian::Trixie)?));
    }
    if run.includes(PAIRS) {
        run.stage("major-pairs", || super::versions::upgrade_pairs(run.suites.agent()?, run.binaries));
    }
    if run.includes(DEBIAN_13) {
        run.stage("major-debian-13", || shell::test(run.lab("major-debian", Debian::default())?));
    }
}

fn versions(run: &Run<'_>) {
    let servers: Vec<_> = POSTGRES.iter().filter(|postgres| run.includes(&postgres.name())).collect();
    if run.section.is_none() || servers.is_empty() && !run.includes(HAPROXY) {
        run.stage("versions", || shell::test(run.on_hosts("versions", Debian::default())?));
    }
    if run.includes(HAPROXY) {
        run.stage("versions-haproxy-3", || super::versions::test_haproxy(run.suites.balancer()?, run.binaries));
    }
    for postgres in servers {
        run.stage(&format!("versions-{}", postgres.name()), || postgres.test(run.suites, run.binaries));
    }
}

fn newest(run: &Run<'_>) {
    if run.section != Some(ADOPTION) {
        run.stage("newest", || {
            packages::ensure(&["libpostgresql-jdbc-java"])?;
            shell::test(run.with_s3("newest", Debian::Testing)?)
        });
    }
    if run.includes(ADOPTION) {
        run.stage("newest-adoption", || shell::test(run.lab("newest-adoption", Debian::Testing)?));
    }
}

fn packages(run: &Run<'_>) {
    if run.includes(DEB) {
        run.stage("package-deb", || {
            let deb = package::build(run.binaries, &shell::target_directory()?.join("package"))?;
            let mut test = run.lab("package", release::current())?;
            test.env("PGHA_PACKAGE", deb);
            shell::test(test)
        });
    }
    if run.includes(CARGO_INSTALL) {
        run.stage("package-cargo-install", || {
            let mut test = run.lab("story", release::current())?;
            test.env("PGHA_BIN_DIR", cargo_install::install()?).env("PGHA_SECTION", "second-run,switchover");
            shell::test(test)
        });
    }
}

/// The releases know only the default version of PostgreSQL.
fn upgrade(run: &Run<'_>, release: &Release) {
    let Some(directory) = run.stages.run(&format!("build {}", release.name()), || release.build()) else { return };
    run.stage(&format!("upgrade from {}", release.name()), || {
        let mut test = run.lab("upgrade", Debian::default())?;
        test.env("PGHA_RELEASE", directory).env("PGHA_SIM", run.suites.binaries.join("pgha-sim"));
        shell::test(test)
    });
}

/// Each commit gets seeds of its own, and always the same, so that a failure can be reproduced: `pgha-sim --seed N --trace`.
/// The debug binary is optimized; a faster one takes longer to build than it saves.
fn simulate(suites: &Suites) -> Result<()> {
    const HISTORIES: u64 = 10_000;
    /// As in the simulator's `scenario/disturbances.rs`.
    const DISTURBANCE_SEEDS: u64 = 1 << 58;
    /// As in its `scenario/fitness.rs`.
    const FITNESS_SEEDS: u64 = 1 << 57;
    /// As in its `scenario/zones.rs`.
    const ZONE_SEEDS: u64 = 1 << 54;
    /// As in its `scenario/sites.rs`.
    const SITE_SEEDS: u64 = 1 << 52;
    /// As in its `scenario/adoption.rs`.
    const ADOPTION_SEEDS: u64 = 1 << 50;
    /// As in its `scenario/upgrades.rs`.
    const UPGRADE_SEEDS: u64 = 1 << 48;
    /// As in its `scenario/handovers.rs`.
    const HANDOVER_SEEDS: u64 = 1 << 44;
    /// As in its `scenario/closed.rs`.
    const CLOSED_SEEDS: u64 = 1 << 42;
    let commit = shell::read(shell::git().args(["rev-parse", "HEAD"]))?;
    let from = commit.get(..12).and_then(|hex| u64::from_str_radix(hex, 16).ok()).context("reading the commit hash")?;
    let threads = thread::available_parallelism().map_or(1, usize::from);
    [
        (HISTORIES * 6 / 20, from),
        (HISTORIES / 20, HANDOVER_SEEDS + from % HANDOVER_SEEDS / 2),
        (HISTORIES / 20, CLOSED_SEEDS + from % CLOSED_SEEDS / 2),
        (HISTORIES / 20, UPGRADE_SEEDS + from),
        (HISTORIES / 20, ADOPTION_SEEDS + from),
        (HISTORIES / 20, ZONE_SEEDS + from),
        (HISTORIES * 3 / 20, SITE_SEEDS + from),
        (HISTORIES / 10, FITNESS_SEEDS + from),
        (HISTORIES / 5, DISTURBANCE_SEEDS + from),
    ]
    .into_iter()
    .try_for_each(|(seeds, from)| {
        let arguments = [format!("--seeds={seeds}"), format!("--from={from}"), format!("--threads={threads}")];
        shell::run(shell::command(suites.binaries.join("pgha-sim")).args(arguments))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_that_share_a_cluster_run_in_a_row() {
        let all = or_all(&[]);
        assert!(SHARED.iter().all(|(first, second)| all.windows(2).any(|pair| pair == [*first, *second])));
        assert!(or_all(&[Group::Faults, Group::Install]) == [Group::Install, Group::Faults]);
    }
}
