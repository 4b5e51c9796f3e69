//! `GET /pgha/backups` and `GET /pgha/restore-test`: what can be restored, and the proof that it can.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::restore::{Catalog, TestResult};
use crate::wire::codec::document;

/// The backups and recovery windows, with the last restore test.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Backups {
    /// The contents of the repositories.
    #[serde(flatten)]
    pub catalog: Catalog,
    /// The newest restore test that the member knows of.
    pub restore_test: Option<TestResult>,
    /// The newest one of each repository, oldest first.
    #[serde(default)]
    pub restore_tests: Vec<TestResult>,
}

document!(Backups, "the body of /pgha/backups", "a JSON object with `repositories` and `windows`");

/// The newest restore test that a member has run, or has learned of as the primary.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
pub struct LastRestoreTest {
    /// `None` before the first test.
    pub restore_test: Option<TestResult>,
    /// The newest one of each repository, oldest first.
    #[serde(default)]
    pub restore_tests: Vec<TestResult>,
    /// A test is running on this member.
    #[serde(default)]
    pub is_running: bool,
    /// When this member last left a scheduled test to the next one, for lack of room.
    pub declined: Option<Timestamp>,
}

impl LastRestoreTest {
    /// All results, possibly repeated. Earlier releases report only the newest one.
    pub fn into_results(self) -> impl Iterator<Item = TestResult> {
        self.restore_tests.into_iter().chain(self.restore_test)
    }
}

document!(LastRestoreTest, "the body of /pgha/restore-test", "a JSON object with `restore_test`");
