//! The benchmark's timeouts and pauses.

use std::time::Duration;

/// Timeout for the cluster to become healthy. It is generous because this time is not what is measured.
pub(crate) const COMPLETE: Duration = Duration::from_mins(5);
/// Timeout for the clients to write again.
pub(super) const WRITES: Duration = Duration::from_mins(3);
/// Pause before each fault, so that an agent with a 10 s loop has seen the end of the previous one.
pub(super) const QUIET: Duration = Duration::from_secs(12);
