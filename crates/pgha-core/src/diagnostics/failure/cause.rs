//! [`Failure`]: an error message with its class.

use serde::{Deserialize, Serialize};

use super::class::Class;

/// Why a job or the server failed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Failure {
    /// The class of the failure, which determines the response.
    pub class: Class,
    /// The error message of the program that failed.
    pub why: String,
}

impl Failure {
    /// A failure of a known class.
    pub fn new(class: Class, why: impl Into<String>) -> Self {
        Self { class, why: why.into() }
    }
}
