//! What the repositories contain, as the agent has read it from pgBackRest.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::catalog::Backup;
use super::history_file::HistoryFile;
use super::refusal::Refusal;
use crate::types::lsn::{Segment, SegmentSize, Timeline};

/// The backups, segments and timelines of all repositories.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listing {
    /// In the order of their numbers.
    pub repositories: Vec<RepositoryListing>,
    /// The history files, and when each was archived. Placeholders for unused timeline IDs are left out.
    pub histories: BTreeMap<Timeline, (HistoryFile, Timestamp)>,
    /// The cluster's timeline and its ancestors as this member knows them; empty if it does not.
    pub own_timelines: Vec<Timeline>,
    /// The size of a segment.
    pub segment_size: SegmentSize,
}

/// The files of one repository.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RepositoryListing {
    /// The N of pgBackRest's `repoN` options.
    pub number: u32,
    /// Why it cannot be read.
    pub error: Option<Refusal>,
    /// Oldest first.
    pub backups: Vec<Backup>,
    /// The segments, and when each was archived.
    pub segments: BTreeMap<Segment, Timestamp>,
}
