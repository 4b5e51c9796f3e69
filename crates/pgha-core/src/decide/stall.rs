//! A WAL position that has stopped advancing.

use serde::{Deserialize, Serialize};

use crate::types::lsn::Lsn;
use crate::types::time::Instant;

/// A standby that makes no progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stall {
    /// Its position.
    pub position: Lsn,
    /// Since when that is unchanged.
    pub since: Instant,
}
