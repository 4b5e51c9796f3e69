//! The point at which a member's WAL diverged from the cluster's timeline, as stored in `parting.json`.

use pgha_core::types::lsn::{Lsn, Segment, SegmentSize, Timeline};
use serde::{Deserialize, Serialize};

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
