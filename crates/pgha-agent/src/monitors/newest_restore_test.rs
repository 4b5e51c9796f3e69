//! The newest restore test that this member knows of, which the monitor records and the REST API reads.

use std::sync::{Mutex, PoisonError};

use pgha_core::restore::TestResult;

/// The result of this member's own test, or of another member's.
#[derive(Debug, Default)]
pub(crate) struct NewestRestoreTest(Mutex<Option<TestResult>>);

impl NewestRestoreTest {
    pub(crate) fn get(&self) -> Option<TestResult> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Keeps the newest of these results and the known one.
    pub(crate) fn learn(&self, results: impl IntoIterator<Item = TestResult>) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *known = known.take().into_iter().chain(results).max_by_key(|result| result.started);
    }
}
