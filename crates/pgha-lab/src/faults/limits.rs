//! Timeouts of the fault tests.

use std::time::Duration;

/// From a fault to a complete cluster again.
pub const CONVERGED: Duration = Duration::from_secs(90);

/// For everything that only has to happen.
pub(super) const SOON: Duration = Duration::from_secs(60);

/// Rows that show that writing goes on.
pub(super) const MORE_ROWS: usize = 100;
