//! Locations in the WAL: positions (LSNs), segments and timelines.

mod position;
mod segment;
#[cfg(test)]
mod tests;
mod timeline;

pub use position::{Lsn, ParseLsnError};
pub use segment::{Segment, SegmentSize, SegmentSizeError};
pub use timeline::{ParseHistoryError, Switch, Timeline, TimelineHistory};
