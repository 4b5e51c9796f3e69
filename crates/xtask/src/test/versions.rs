//! The part of the group `versions` that needs no lab: the agent's process tests on newer PostgreSQL versions.

use std::path::Path;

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

    pub(super) fn test(&self, agent: &Suite, binaries: &Path) -> Result<()> {
        let server = conda::ensure(&format!("postgresql={}", self.0), "postgres")?;
        let mut test = agent.as_root(binaries);
        test.env("PGHA_POSTGRES_BIN", server);
        shell::test(test)
    }
}
