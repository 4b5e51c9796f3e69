//! WAL segments: their size, their file names, and the positions that they contain.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::position::Lsn;
use super::timeline::Timeline;

/// `wal_segment_size`: a power of two from 1 MiB to 1 GiB, chosen by `initdb`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "u64", into = "u64")]
pub struct SegmentSize {
    /// The number of low bits of an LSN that are the offset in its segment.
    bits: u32,
}

impl SegmentSize {
    /// The default of `initdb`, 16 MiB.
    pub const USUAL: Self = Self { bits: 24 };

    /// `None` if PostgreSQL does not support this size.
    pub fn of_bytes(bytes: u64) -> Option<Self> {
        let bits = bytes.trailing_zeros();
        (bytes.is_power_of_two() && (20..=30).contains(&bits)).then_some(Self { bits })
    }

    /// In bytes.
    pub fn bytes(self) -> u64 {
        1 << self.bits
    }
}

/// An invalid segment size.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{0} bytes is not a valid WAL segment size (expected a power of two from 1 MiB to 1 GiB)")]
pub struct SegmentSizeError(pub u64);

impl TryFrom<u64> for SegmentSize {
    type Error = SegmentSizeError;

    fn try_from(bytes: u64) -> Result<Self, Self::Error> {
        Self::of_bytes(bytes).ok_or(SegmentSizeError(bytes))
    }
}

impl From<SegmentSize> for u64 {
    fn from(size: SegmentSize) -> Self {
        size.bytes()
    }
}

/// A WAL segment. Sorts like its file name: by timeline, then by position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Segment {
    /// Its timeline.
    pub timeline: Timeline,
    /// The upper 32 bits of its LSNs.
    high: u32,
    /// Its number among the segments with the same upper 32 bits.
    low: u32,
}

impl Segment {
    /// How many segments of the smallest size share the upper 32 bits.
    const MAX_PER_HIGH: u32 = 1 << 12;

    /// The segment that contains this position.
    pub fn of(timeline: Timeline, position: Lsn, size: SegmentSize) -> Self {
        let half = |value: u64| u32::try_from(value & u64::from(u32::MAX)).unwrap_or_default();
        Self { timeline, high: half(position.0 >> 32), low: half(position.0) >> size.bits }
    }

    /// Parses a segment's file name (`XLogFileName`); `None` for any other file.
    pub fn parse(name: &str) -> Option<Self> {
        let digits = name.len() == 24 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        let part = |from: usize| u32::from_str_radix(name.get(from..from + 8)?, 16).ok();
        let (timeline, high, low) = (part(0).filter(|_| digits)?, part(8)?, part(16)?);
        (low < Self::MAX_PER_HIGH).then_some(Self { timeline: Timeline(timeline), high, low })
    }

    /// Whether it contains this position, regardless of the timeline.
    pub fn covers(self, position: Lsn, size: SegmentSize) -> bool {
        self == Self::of(self.timeline, position, size)
    }

    /// The first position after the segment.
    pub fn end(self, size: SegmentSize) -> Lsn {
        let begin = u64::from(self.high) << 32 | u64::from(self.low) << size.bits;
        Lsn(begin.saturating_add(size.bytes()))
    }

    /// Its first position.
    pub fn start(self, size: SegmentSize) -> Lsn {
        Lsn(self.end(size).0.saturating_sub(size.bytes()))
    }
}

impl fmt::Display for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08X}{:08X}{:08X}", self.timeline.0, self.high, self.low)
    }
}
