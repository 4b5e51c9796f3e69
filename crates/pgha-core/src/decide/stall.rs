//! Standing still.

use serde::{Deserialize, Serialize};

use crate::types::lsn::Lsn;
use crate::types::time::Instant;

/// A standby that does not get on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stall {
    /// Where it stands.
    pub position: Lsn,
    /// Since when.
    pub since: Instant,
}
