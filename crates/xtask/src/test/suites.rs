//! The test executables of the workspace, and what they need on this machine.
//!
//! They are built with `--workspace` and run directly. Cargo can select a package only with `--package`, which resolves other
//! features and rebuilds the dependencies.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use pgha_lab::release::Debian;
use serde_json::Value;

use crate::{packages, shell};

/// For the tests that run real servers, and scripts for hosts, on this machine.
const SERVERS: [&str; 17] = [
    "age",
    "curl",
    "default-jre-headless",
    "git",
    "haproxy",
    "iproute2",
    "nftables",
    "openssl",
    "pgbackrest",
    "pgbouncer",
    "postgresql-15",
    "postgresql-15-cron",
    "postgresql-plperl-15",
    "postgresql-plpython3-15",
    "prometheus",
    "util-linux-extra",
    "zookeeper",
];

/// Installs what every test run needs, and `more`.
pub(super) fn install_packages(more: &[&str]) -> Result<()> {
    packages::ensure(&[&pgha_lab::requirements::missing_packages()[..], &SERVERS, more].concat())
}

/// What to build. Each has a test, without which cargo would resolve other features.
#[derive(Clone, Copy)]
pub(super) enum Targets {
    /// The program `pgha-lab`.
    Lab,
    /// All programs, the agent's process tests, and the groups on lab hosts.
    Clusters,
    All,
}

impl Targets {
    /// Clippy compiles the workspace, as in the launcher: `cargo clippy` would analyze it and all dependencies a second time.
    pub(super) fn cargo(self) -> Command {
        let targets: &[&str] = match self {
            Self::Lab => &["--bin=pgha-lab", "--test=manual"],
            // Without `--lib`, `pgha-build` would get another profile than below, and all programs would be built twice.
            Self::Clusters => &["--lib", "--bins", "--test=cluster"],
            Self::All => &["--lib", "--bins", "--tests", "--examples"],
        };
        let mut cargo = shell::cargo();
        cargo.args(["build", "--workspace", "--quiet"]).args(targets).env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver");
        cargo
    }
}

/// Repeats a finished build, whose warnings cargo has cached.
pub(super) fn deny_warnings(mut build: Command) -> Result<()> {
    let text = shell::read(build.arg("--message-format=json"))?;
    let messages: Result<Vec<Value>, _> = text.lines().map(serde_json::from_str).collect();
    let messages = messages.context("reading cargo's messages")?;
    let warnings: String = messages.iter().filter_map(|message| message["message"]["rendered"].as_str()).collect();
    ensure!(warnings.is_empty(), "the gate allows no warning of rustc or clippy:\n{}", warnings.trim_end());
    Ok(())
}

/// One test executable.
pub(super) struct Suite {
    pub(super) package: String,
    /// The file or folder in `tests/`; `None` for the unit tests of a library or binary.
    pub(super) target: Option<String>,
    executable: PathBuf,
    directory: PathBuf,
}

/// Those of one build.
pub(super) struct Suites {
    pub(super) all: Vec<Suite>,
    /// The debug binaries that were built with them.
    pub(super) binaries: PathBuf,
}

impl Suites {
    pub(super) fn build(targets: Targets) -> Result<Self> {
        let built = shell::build(&mut targets.cargo())?;
        let (tests, binaries): (Vec<_>, Vec<_>) = built.into_iter().partition(|artifact| artifact.is_test);
        let binaries: Vec<PathBuf> = binaries.into_iter().map(|artifact| artifact.executable).collect();
        let suite = |artifact: shell::Artifact| Suite {
            package: artifact.directory.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            target: artifact.integration_test,
            executable: artifact.executable,
            directory: artifact.directory,
        };
        let mut all: Vec<Suite> = tests.into_iter().map(suite).collect();
        all.sort_by(|one, other| (&one.package, &one.target).cmp(&(&other.package, &other.target)));
        Ok(Self { all, binaries: shell::directory(&binaries, "pgha-lab")? })
    }

    /// The agent's process tests.
    pub(super) fn agent(&self) -> Result<&Suite> {
        self.find("pgha-agent", "cluster")
    }

    /// The process tests of HAProxy with the installer's files.
    pub(super) fn balancer(&self) -> Result<&Suite> {
        self.find("pgha-install", "balancer")
    }

    /// The groups that install a cluster on lab hosts.
    pub(super) fn cluster(&self) -> Result<&Suite> {
        self.find("pgha-lab", "cluster")
    }

    fn find(&self, package: &str, target: &str) -> Result<&Suite> {
        let found = self.all.iter().find(|suite| suite.package == package && suite.target.as_deref() == Some(target));
        found.with_context(|| format!("cargo built no test `{target}` of {package}"))
    }
}

impl Suite {
    /// Runs it as the caller. No test may skip itself for lack of a package.
    pub(super) fn command(&self) -> Command {
        let mut command = Command::new(&self.executable);
        command.current_dir(&self.directory).env("PGHA_TEST_ALL", "1");
        command
    }

    /// The same as root, against the binaries in a directory.
    pub(super) fn as_root(&self, binaries: &Path) -> Command {
        let mut command = shell::as_root(&self.executable);
        command.current_dir(&self.directory).env("PGHA_BIN_DIR", binaries).env("PGHA_TEST_ALL", "1");
        command
    }

    /// The names of its tests that these arguments select.
    pub(super) fn tests(&self, arguments: &[&str]) -> Result<Vec<String>> {
        let list = shell::read(self.command().args(["--list", "--format=terse"]).args(arguments))?;
        Ok(list.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
    }

    /// The tests whose names contain one of `filters`, ignored ones too. The harness would silently accept a filter without a match.
    pub(super) fn matching(&self, filters: &[&str]) -> Result<Vec<String>> {
        let tests = self.tests(filters)?;
        let gone: Vec<_> = filters.iter().filter(|filter| !tests.iter().any(|test| test.contains(**filter))).collect();
        ensure!(gone.is_empty(), "{} has no test {gone:?}", self.package);
        Ok(tests)
    }

    /// Runs one group of the cluster suite.
    pub(super) fn group(&self, name: &str, debian: Debian, binaries: &Path) -> Command {
        let mut command = self.as_root(binaries);
        command.args(group_arguments(name)).env_remove("PGHA_SECTION").env_remove("PGHA_LIST");
        command.env("PGHA_DEBIAN", debian.name());
        command
    }

    /// The cases of a group of the cluster suite: its tests `group_GROUP_CASE`.
    pub(super) fn cases(&self, group: &str) -> Result<Vec<String>> {
        let prefix = format!("group_{group}_");
        let tests = self.tests(&["--ignored"])?;
        let cases: Vec<_> =
            tests.iter().filter_map(|test| Some(test.strip_prefix(&prefix)?.replace('_', "-"))).collect();
        ensure!(!cases.is_empty(), "the cluster suite has no test {prefix}*");
        Ok(cases)
    }

    /// The sections of one group of the cluster suite.
    pub(super) fn sections(&self, group: &str) -> Result<Vec<String>> {
        let list = shell::read(self.command().args(group_arguments(group)).env("PGHA_LIST", "1"))?;
        Ok(list.lines().filter_map(|line| line.strip_suffix(": section")).map(str::to_owned).collect())
    }
}

fn group_arguments(name: &str) -> [String; 3] {
    ["--ignored".to_owned(), "--exact".to_owned(), format!("group_{}", name.replace('-', "_"))]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With the real cargo and clippy, because the gate would pass silently if either behaved otherwise.
    #[test]
    fn a_cached_build_still_has_the_warnings_of_clippy() {
        let package = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(package.path().join(name), text).unwrap();
        write("Cargo.toml", "[package]\nname = 'linted'\nedition = '2024'\n[lib]\npath = 'lib.rs'\n[workspace]\n");
        write("lib.rs", "pub fn one() -> u8 { return 1; }\n");
        let cargo = || {
            let mut cargo = Targets::All.cargo();
            cargo.current_dir(package.path()).env("CARGO_TARGET_DIR", package.path().join("target"));
            cargo
        };
        shell::read(&mut cargo()).unwrap();
        let error = deny_warnings(cargo()).unwrap_err().to_string();
        assert!(error.contains("unneeded `return` statement"), "{error}");
    }
}
