//! Why a job failed, and whether the cause lies in the host, the data or elsewhere.

use std::path::Path;

use pgha_core::diagnostics::failure::{Class, Failure};

#[derive(Debug, thiserror::Error)]
pub(crate) enum JobError {
    #[error("{}", .0.why)]
    Failed(Failure),
    /// A drain or the HA loop has called the stop off; PostgreSQL is untouched.
    #[error("{0}")]
    CalledOff(String),
}

impl JobError {
    /// The HA loop has canceled the job.
    pub(super) fn canceled() -> Self {
        Self::other("canceled")
    }

    /// A failure of no particular class.
    pub(crate) fn other(why: impl Into<String>) -> Self {
        Self::Failed(Failure::new(Class::Other, why))
    }

    /// A failure caused by this host.
    pub(crate) fn environment(why: impl Into<String>) -> Self {
        Self::Failed(Failure::new(Class::Environment, why))
    }

    /// The data cannot be used any further.
    pub(crate) fn data(why: impl Into<String>) -> Self {
        Self::Failed(Failure::new(Class::Data, why))
    }

    /// For `map_err`: what was being done, and the cause.
    pub(crate) fn failed<E: std::fmt::Display>(what: impl std::fmt::Display) -> impl FnOnce(E) -> Self {
        move |error| Self::other(format!("{what}: {error}"))
    }

    /// For `map_err` on a file operation.
    pub(crate) fn file<E: std::fmt::Display>(path: &Path) -> impl FnOnce(E) -> Self {
        let path = path.display().to_string();
        move |error| Self::environment(format!("{path}: {error}"))
    }
}

impl From<Failure> for JobError {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}
