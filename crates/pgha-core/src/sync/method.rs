//! The two methods of `synchronous_standby_names`: priority (`FIRST`) and quorum (`ANY`).

use serde::{Deserialize, Serialize};

/// A walsender shows which method it has loaded. If commits wait for all listed standbys, both mean the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SyncMethod {
    /// `2 (FIRST,a,b,c)`: the first two that are connected. Priorities begin with 2.
    First,
    /// `ANY 2 (a,b,c)`, or `a`: whichever are first to answer. The priority of each is 1.
    Any,
}

impl SyncMethod {
    pub(super) fn other(self) -> Self {
        match self {
            Self::First => Self::Any,
            Self::Any => Self::First,
        }
    }
}
