//! Section `[restore]` of `agent.toml`: limits of restored copies, and the restore test.

use serde::{Deserialize, Serialize};

/// Section `[restore]`. `pgha-agent restore` reads it at each run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Restore {
    /// The free space below which a copy removes itself; by default 5% of the file system, from 256 MiB to 10 GiB.
    #[serde(default)]
    pub min_free_bytes: Option<u64>,
    /// A query that a restore test runs on its copy. The test fails on an error, on no rows, and if the first value is
    /// false or null.
    #[serde(default)]
    pub test_query: Option<String>,
    /// The database of `test_query`; by default `postgres`.
    #[serde(default)]
    pub test_database: Option<String>,
    /// The age in hours at which the last restore test is overdue; never, if absent.
    #[serde(default)]
    pub test_overdue_hours: Option<u32>,
}

impl Restore {
    /// Whether no key is set.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}
