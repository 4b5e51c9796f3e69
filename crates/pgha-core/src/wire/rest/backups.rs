//! `GET /pgha/backups` and `GET /pgha/restore-test`: what can be restored, and the proof that it can.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::restore::{Catalog, TestResult};
use crate::wire::codec::document;

/// The backups and recovery windows, with the last restore tests.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Backups {
    /// The contents of the repositories.
    #[serde(flatten)]
    pub catalog: Catalog,
    /// The newest restore test of each repository that the member knows of, oldest first.
    pub restore_tests: Vec<TestResult>,
}

document!(Backups, "the body of /pgha/backups", "a JSON object with `repositories` and `windows`");

/// The newest restore tests that a member has run, or has learned of as the primary.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, schemars::JsonSchema)]
pub struct LastRestoreTest {
    /// One for each repository, oldest first.
    pub restore_tests: Vec<TestResult>,
    /// A test is running on this member.
    pub is_running: bool,
    /// When this member last left a scheduled test to the next one, for lack of room.
    pub declined: Option<Timestamp>,
}

document!(LastRestoreTest, "the body of /pgha/restore-test", "a JSON object with `restore_tests`");
