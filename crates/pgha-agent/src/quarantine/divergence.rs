//! The point at which a member's WAL diverged from the cluster's timeline, as stored in `parting.json`.

use pgha_core::types::lsn::{Lsn, Segment, SegmentSize, Timeline, TimelineHistory};
use serde::{Deserialize, Serialize};

/// The timeline of a stopped member, and the cluster's history that it has to join.
#[derive(Debug)]
pub(crate) struct Divergence {
    /// The timeline in the member's control file.
    pub(crate) own: Timeline,
    /// The cluster's timeline.
    pub(crate) current: Timeline,
    pub(crate) history: TimelineHistory,
    pub(crate) size: SegmentSize,
}

impl Divergence {
    /// `None` unless the member's timeline is an ancestor of the cluster's.
    pub(crate) fn point(&self) -> Option<DivergencePoint> {
        Some(DivergencePoint { timeline: self.own, at: self.history.end_of(self.own)?, size: self.size })
    }
}

/// The point at which a member's WAL diverged from the cluster's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DivergencePoint {
    /// The timeline on which the member continued.
    pub(crate) timeline: Timeline,
    /// The first position that is not the cluster's.
    pub(crate) at: Lsn,
    /// The segment size. Files from earlier versions lack it, and always had the default.
    #[serde(default = "usual")]
    pub(crate) size: SegmentSize,
}

fn usual() -> SegmentSize {
    SegmentSize::USUAL
}

impl DivergencePoint {
    /// The segment that contains the fork point.
    pub(super) fn segment(self) -> Segment {
        Segment::of(self.timeline, self.at, self.size)
    }
}
