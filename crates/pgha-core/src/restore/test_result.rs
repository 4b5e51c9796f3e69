//! The outcome of a restore test.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::types::name::NodeName;

/// One run of `pgha-agent restore test`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
    /// Which of the ascending `repositories` the next test reads. They take turns, but only a test of the same repository may
    /// replace a failed one.
    pub fn next_repository(last: Option<&Self>, repositories: &[u32]) -> Option<u32> {
        let lowest = last.and_then(|last| Some(last.repository?.saturating_add(last.failure.is_none().into())));
        repositories.iter().find(|number| Some(**number) >= lowest).or(repositories.first()).copied()
    }
}
