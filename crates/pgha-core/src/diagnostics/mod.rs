//! What the agent reports to operators: reasons for its decisions, findings, and the causes of failures.

pub mod consumers;
pub mod failure;
pub mod finding;
pub mod overrides;
pub mod reason;
pub mod suggestion;
