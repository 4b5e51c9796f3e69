//! What is found before a run: reasons not to begin, and what is worth saying.

use crate::inventory::model::Host;

/// A reason not to begin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The host, where it is about one.
    pub host: Option<String>,
    /// What is wrong.
    pub what: String,
    /// What to do.
    pub help: String,
}

/// What is found: reasons not to begin, and what is worth saying.
#[derive(Debug, Default)]
pub struct Findings {
    /// Reasons not to begin.
    pub refusals: Vec<Refusal>,
    /// What is worth saying.
    pub remarks: Vec<String>,
}

impl Findings {
    pub(super) fn refuse(&mut self, host: &Host, what: impl Into<String>, help: impl Into<String>) {
        self.refusals.push(Refusal { host: Some(host.name.to_string()), what: what.into(), help: help.into() });
    }
}
