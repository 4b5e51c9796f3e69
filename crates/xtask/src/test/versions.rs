//! The parts of the groups `versions` and `major` that need no lab: the agent's process tests on newer PostgreSQL versions.

mod pgbackrest;

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;

use super::{conda, suites::Suite};
use crate::shell;

/// The group `agent` covers the default version, 15.
pub(super) const POSTGRES: [Postgres; 3] = [Postgres(16), Postgres(17), Postgres(18)];

/// A major version that conda-forge has.
pub(super) struct Postgres(u8);

impl Postgres {
    /// The name of its section.
    pub(super) fn name(&self) -> String {
        format!("postgres-{}", self.0)
    }

    fn programs(&self) -> Result<PathBuf> {
        conda::ensure(&format!("postgresql={}", self.0), "postgres")
    }

    /// The agent's process tests on this version, with a pgBackRest that supports it.
    fn command(&self, agent: &Suite, binaries: &Path) -> Result<Command> {
        let mut test = agent.as_root(binaries);
        test.env("PGHA_POSTGRES_BIN", self.programs()?).env("PGHA_PGBACKREST_BIN", pgbackrest::ensure()?);
        Ok(test)
    }

    pub(super) fn test(&self, agent: &Suite, binaries: &Path) -> Result<()> {
        shell::test(self.command(agent, binaries)?)
    }
}

/// Upgrades from each version to every later one. 15 comes from conda-forge too, because `pg_upgrade` can fail if the old version
/// has a more recent minor release than the new one.
pub(super) fn upgrade_each_pair(agent: &Suite, binaries: &Path) -> Result<()> {
    for (index, new) in POSTGRES.iter().enumerate() {
        for old in [&Postgres(15)].into_iter().chain(&POSTGRES[..index]) {
            let mut test = old.command(agent, binaries)?;
            test.env("PGHA_NEW_POSTGRES_BIN", new.programs()?).args(["--ignored", "major::"]);
            shell::test(test)?;
        }
    }
    Ok(())
}
