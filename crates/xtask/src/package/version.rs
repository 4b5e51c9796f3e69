//! The version of the package, and the time that its files carry.

use std::{env, fs, os::unix::fs::MetadataExt as _, path::Path};

use anyhow::{Context, Result};

use crate::shell;

pub(super) struct Version {
    /// As `1.0.0+20260131120000.0123456789ab`. The commit's time lets apt order builds of one version number.
    pub(super) text: String,
    /// In seconds since 1970. It does not depend on when the package is built, so that packaging is reproducible.
    pub(super) time: i64,
}

impl Version {
    /// That of the installer in `programs`.
    pub(super) fn of(programs: &Path) -> Result<Self> {
        let output = shell::read(shell::command(programs.join("pgha-install")).arg("--version"))?;
        let (number, commit) = parse(&output).with_context(|| format!("pgha-install --version printed {output:?}"))?;
        if shell::read(shell::git().args(["status", "--porcelain", "-uno"])).is_ok_and(|changes| !changes.is_empty()) {
            eprintln!("warning: the work tree has uncommitted changes, which the package's version does not show");
        }
        let time = time(commit)?;
        let date = shell::read(shell::command("date").args(["--utc", &format!("--date=@{time}"), "+%Y%m%d%H%M%S"]))?;
        let commit = commit.map(|commit| format!(".{commit}")).unwrap_or_default();
        Ok(Self { text: format!("{number}+{}{commit}", date.trim()), time })
    }
}

/// The number and the commit in `pgha-install 1.0.0 (commit 0123456789ab)`.
fn parse(output: &str) -> Option<(&str, Option<&str>)> {
    let commit = output.split_once("(commit ").and_then(|(_, rest)| rest.split([' ', ')']).next());
    Some((output.split_whitespace().nth(1)?, commit))
}

fn time(commit: Option<&str>) -> Result<i64> {
    if let Ok(time) = env::var("SOURCE_DATE_EPOCH") {
        return time.parse().context("SOURCE_DATE_EPOCH is not a number of seconds");
    }
    let logged = commit.and_then(|commit| shell::read(shell::git().args(["log", "-1", "--format=%ct", commit])).ok());
    match logged {
        Some(time) => time.trim().parse().context("reading the time of the commit"),
        // `git archive` gives every file the time of the commit.
        None => Ok(fs::metadata(shell::root().join("Cargo.toml")).context("reading Cargo.toml")?.mtime()),
    }
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn every_form_of_the_version_is_understood() {
        assert_eq!(parse("pgha-install 1.0.0 (commit 0123ab)\n"), Some(("1.0.0", Some("0123ab"))));
        assert_eq!(
            parse("pgha-install 1.0.0 (commit 0123ab or later, debug build)\n"),
            Some(("1.0.0", Some("0123ab")))
        );
        assert_eq!(parse("pgha-install 1.0.0 (unknown commit)\n"), Some(("1.0.0", None)));
    }
}
