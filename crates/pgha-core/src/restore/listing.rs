//! What the repositories contain, as the agent has read it from pgBackRest.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::catalog::Backup;
use super::history_file::HistoryFile;
use super::refusal::Refusal;
use crate::postgres::version::PgVersion;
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
    /// The major version, if it is known and supported.
    pub version: Option<PgVersion>,
    /// What is left of the supported versions that the cluster had before, newest first.
    pub earlier: Vec<Self>,
}

impl Listing {
    /// One of an unknown version, without history files.
    pub fn new(repositories: Vec<RepositoryListing>, segment_size: SegmentSize) -> Self {
        let (histories, own_timelines) = (BTreeMap::new(), Vec::new());
        Self { repositories, histories, own_timelines, segment_size, version: None, earlier: Vec::new() }
    }

    /// Drops the segments after the newest one of an `earlier` listing. While a busy primary archives in parallel, the end of the
    /// archive always has gaps that are about to close.
    pub fn truncate_to(&mut self, earlier: &Self) {
        let newest = earlier.repositories.iter().filter_map(|repository| repository.segments.keys().next_back()).max();
        for repository in &mut self.repositories {
            repository.segments.retain(|segment, _| Some(segment) <= newest);
        }
    }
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
