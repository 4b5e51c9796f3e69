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
    /// The label of the backup, if it came as far as choosing one.
    pub backup: Option<String>,
    /// Why it failed; `None` if it passed.
    pub failure: Option<String>,
}
