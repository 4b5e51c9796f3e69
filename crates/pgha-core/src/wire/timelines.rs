//! Znode `pgha/timelines`: the current and reserved timeline IDs, which `history` cannot hold.
//!
//! `history` lists where the ancestors of the current timeline ended, but not the current ID. PostgreSQL skips IDs that
//! it finds in the archive (`findNewestTimeLine`), so the IDs need not be consecutive.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::codec::document;
use crate::types::lsn::Timeline;
use crate::types::name::NodeName;

/// The cluster's timeline, the numbers that are taken, and who began which.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timelines {
    /// The timeline of the newest primary.
    pub newest: Timeline,
    /// `newest` was derived from `history` after this record had been lost, and may be too low.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guessed: bool,
    /// The highest number that was ever given to a promotion, whatever became of it. A promotion takes the next one, so
    /// that no two members ever write on timelines of one number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserved: Option<Timeline>,
    /// The member that began each timeline by a promotion.
    #[serde(default)]
    pub begun_by: BTreeMap<Timeline, NodeName>,
}

document!(Timelines, "znode `pgha/timelines`", "a JSON object with `newest` and `begun_by`");
