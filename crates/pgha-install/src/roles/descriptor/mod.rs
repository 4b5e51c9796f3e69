//! The [`Descriptor`] trait that every role implements, and the values that it declares.

mod credential;
mod findings;
mod port;
mod role;
mod rollout;
mod service;
mod status;

pub use credential::{Credential, SecretReader};
pub use findings::{Findings, Refusal};
pub use port::Port;
pub use role::Descriptor;
pub use rollout::{HealthCheck, Importance};
pub use service::{Interruption, ManagedRestart, Refresh, Service, StopOrder};
pub use status::{State, StatusColumn};
