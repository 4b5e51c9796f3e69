//! What the runner needs of a workflow's error type.

use crate::engine::outcome::Outcome;
use crate::output::Reporter;
use crate::output::event::{Event, Failure};

/// An error that stops a workflow. Some types are reported where they arise, and others when the command ends.
pub(crate) trait WorkflowError {
    /// Stops the workflow with a failure of the runner itself.
    fn from_failure(failure: Failure, reporter: &Reporter) -> Self;

    /// Reports an error that will not be returned, unless it has been reported.
    fn report(self, reporter: &Reporter);
}

impl WorkflowError for Failure {
    fn from_failure(failure: Failure, _reporter: &Reporter) -> Self {
        failure
    }

    fn report(self, reporter: &Reporter) {
        reporter.report(&Event::Failed(self));
    }
}

impl WorkflowError for Outcome {
    fn from_failure(failure: Failure, reporter: &Reporter) -> Self {
        failure.report(reporter);
        Self::Failed
    }

    fn report(self, _reporter: &Reporter) {}
}
