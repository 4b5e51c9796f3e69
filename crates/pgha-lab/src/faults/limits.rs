//! Timeouts of the fault tests.

use std::time::Duration;

/// From a fault to a complete cluster again.
pub const CONVERGED: Duration = Duration::from_secs(90);

/// For everything that only has to happen.
pub(crate) const SOON: Duration = Duration::from_secs(60);

/// Rows that show that writing goes on.
pub(super) const MORE_ROWS: usize = 100;

/// The `[cluster]` keys for an emulated host. It needs half a second for a TLS handshake, which the defaults take for a failure.
pub const MACHINE_TIMING: &str = "timing = \"wide\"\nfailover_delay = 5";
/// The resulting `ttl` in seconds, within which the lease expires and the watchdog fires.
pub(super) const MACHINE_TTL: u64 = 25;
