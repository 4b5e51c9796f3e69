//! The cluster's timeline history, and which member started each timeline.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::types::lsn::{Timeline, TimelineHistory};
use crate::types::name::NodeName;

/// The `history` and `pgha/timelines` znodes: the cluster's timeline, its ancestry, and how each timeline began.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// The timeline of the newest primary that has recorded it; `None` while there is no record but the ancestry.
    pub newest: Option<Timeline>,
    /// `newest` was derived from `history` after its record had been lost, and may be too low.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub guessed: bool,
    /// The highest number that was ever given to a promotion; `None` where the record is lost, or was never made by an earlier
    /// version.
    pub reserved: Option<Timeline>,
    /// Where each old timeline ended.
    pub switches: TimelineHistory,
    /// The member that began the timeline.
    pub begun_by: BTreeMap<Timeline, NodeName>,
    /// It is the history of a standby cluster's source, so no promotion of a member is pending.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub of_source: bool,
}

/// More attempts than these to promote somebody are not forgotten at once.
const FORGOTTEN: u32 = 8;

impl History {
    /// The number for a promotion of a member that is on `timeline`: one that nobody has begun, or may have.
    pub fn next_timeline(&self, timeline: Timeline) -> Timeline {
        let known = timeline.max(self.timeline());
        let taken = match self.reserved {
            Some(reserved) => known.max(reserved).0,
            // Somebody has deleted the record, or made it garbage, perhaps just after a promotion that nobody else knows of.
            None => known.0.saturating_add(FORGOTTEN),
        };
        Timeline(taken.saturating_add(1))
    }

    /// Whether a member's promotion to this timeline is either in the history by now, or never will be.
    pub fn is_settled(&self, begun: Timeline) -> bool {
        self.of_source || begun <= self.timeline()
    }

    /// Whether [`Self::timeline`] only assumes that the last promotion skipped no ID.
    pub fn is_guess(&self) -> bool {
        self.guessed || self.newest.is_none() && !self.switches.0.is_empty()
    }

    /// The cluster's timeline, as far as the documents know.
    pub fn timeline(&self) -> Timeline {
        let follows = |parent: Timeline| Timeline(parent.0.saturating_add(1));
        self.newest.unwrap_or_else(|| self.switches.0.last().map_or(Timeline(1), |switch| follows(switch.parent)))
    }
}
