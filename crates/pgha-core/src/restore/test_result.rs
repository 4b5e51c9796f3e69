//! The outcome of a restore test.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::types::name::NodeName;

/// One run of `pgha-agent restore test`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct TestResult {
    /// Where it ran.
    pub member: NodeName,
    /// When it started.
    pub started: Timestamp,
    /// How long it took, with the checks.
    pub duration_seconds: u64,
    /// The number of the repository, if it came as far as choosing one.
    #[serde(default)]
    pub repository: Option<u32>,
    /// The label of the backup, if it came as far as choosing one.
    pub backup: Option<String>,
    /// Why it failed; `None` if it passed.
    pub failure: Option<String>,
}

impl TestResult {
    /// The newest result of each repository, oldest first. One without a repository counts only until there is any later one.
    pub fn per_repository(results: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut all: Vec<Self> = results.into_iter().collect();
        all.sort_by_key(|result| result.started);
        let mut kept: Vec<Self> = Vec::new();
        for result in all {
            kept.retain(|older| older.repository.is_some() && older.repository != result.repository);
            kept.push(result);
        }
        kept
    }

    /// Which repository the next test reads: the one that has waited longest. An operator's test first repeats a failed one.
    /// `results` come from [`Self::per_repository`].
    pub fn next_repository(results: &[Self], repositories: &[u32], is_scheduled: bool) -> Option<u32> {
        repositories.iter().copied().min_by_key(|number| {
            let last = results.iter().find(|result| result.repository == Some(*number));
            (is_scheduled || last.is_none_or(|last| last.failure.is_none()), last.map(|last| last.started))
        })
    }
}
