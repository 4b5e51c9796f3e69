//! Which parts of a branch the backups and the archived WAL cover, and the [`Catalog`] that shows it.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::branch::Branch;
use super::catalog::{Backup, Catalog, EarlierVersion, Gap, Repository, Span, Window};
use super::listing::{Listing, RepositoryListing};
use crate::types::lsn::{Lsn, SegmentSize};

/// Consecutive archived segments.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) from: Lsn,
    pub(super) to: Lsn,
    /// The end of each segment, and when it was archived.
    pub(super) segments: Vec<(Lsn, Timestamp)>,
}

impl Run {
    /// When its last segment arrived.
    pub(super) fn archived(&self) -> Timestamp {
        self.segments.iter().map(|(_, at)| *at).max().unwrap_or_default()
    }

    fn serves(&self, backup: &Backup) -> bool {
        self.from <= backup.start_lsn && backup.stop_lsn <= self.to
    }
}

/// The backups and the WAL of one branch.
#[derive(Debug)]
pub(super) struct Coverage<'a> {
    pub(super) branch: &'a Branch,
    /// Oldest first, with or without their WAL.
    pub(super) backups: Vec<&'a Backup>,
    runs: Vec<Run>,
    size: SegmentSize,
}

impl<'a> Coverage<'a> {
    /// Recovery fetches each segment from whichever repository has it.
    pub(super) fn new(branch: &'a Branch, repositories: &'a [RepositoryListing], size: SegmentSize) -> Self {
        let mut archived = BTreeMap::new();
        for (segment, at) in repositories.iter().flat_map(|repository| &repository.segments) {
            let end = segment.end(size);
            if branch.segment_at(Lsn(end.0 - 1), size) == *segment {
                archived.entry(end).or_insert(*at);
            }
        }
        let mut runs: Vec<Run> = Vec::new();
        for (to, at) in archived {
            let from = Lsn(to.0 - size.bytes());
            match runs.last_mut().filter(|run| run.to == from) {
                Some(run) => {
                    run.to = to;
                    run.segments.push((to, at));
                }
                None => runs.push(Run { from, to, segments: vec![(to, at)] }),
            }
        }
        let mut backups: Vec<_> =
            repositories.iter().flat_map(|it| &it.backups).filter(|it| branch.follows(it)).collect();
        backups.sort_by_key(|backup| backup.stop_lsn);
        Self { branch, backups, runs, size }
    }

    /// The WAL that makes this backup consistent, and what follows without a gap.
    pub(super) fn run_of(&self, backup: &Backup) -> Option<&Run> {
        self.runs.iter().find(|run| run.serves(backup))
    }

    /// The first position at or after this one that is not archived.
    fn end_from(&self, position: Lsn) -> Lsn {
        self.runs.iter().find(|run| (run.from..run.to).contains(&position)).map_or(position, |run| run.to)
    }

    /// The first missing segments at or after this position, if later ones are archived.
    pub(super) fn gap_from(&self, position: Lsn) -> Option<Gap> {
        let start = self.end_from(position);
        let next = self.runs.iter().find(|run| run.from > start)?;
        let name = |position| self.branch.segment_at(position, self.size).to_string();
        Some(Gap { first: name(start), last: name(Lsn(next.from.0 - 1)) })
    }

    pub(super) fn spans(&self) -> Vec<Span> {
        let span = |run: &Run| {
            let backup = self.backups.iter().find(|backup| run.serves(backup))?;
            // The end of a backup is rounded down.
            let ended = backup.ended.checked_add(SignedDuration::from_secs(1)).ok()?;
            let from = self.branch.since.map_or(ended, |since| since.max(ended));
            let to = self.branch.abandoned.map_or(run.archived(), |abandoned| abandoned.min(run.archived()));
            Some(Span { from, to: to.max(from), from_lsn: backup.stop_lsn, to_lsn: run.to })
        };
        self.runs.iter().filter_map(span).collect()
    }

    fn window(&self) -> Window {
        let Branch { timeline, ref history, since, abandoned } = *self.branch;
        let oldest = self.backups.iter().map(|backup| backup.start_lsn).min();
        let later = self.runs.iter().map(|run| run.from).filter(|from| oldest.is_some_and(|oldest| *from > oldest));
        let gaps = oldest.into_iter().chain(later).filter_map(|position| self.gap_from(position)).collect();
        let ancestors = history.0.iter().map(|switch| switch.parent).collect();
        Window { timeline, ancestors, since, abandoned, spans: self.spans(), gaps }
    }
}

impl Listing {
    /// The name of the first segment or history file that is missing between this backup's start and the end of the archive.
    pub fn missing_wal(&self, backup: &Backup) -> Option<String> {
        let branch = self.branches().into_iter().find(|branch| branch.follows(backup));
        let branch = branch.unwrap_or_else(|| Branch::of(self, backup.timeline));
        let (size, start) = (self.segment_size, backup.start_lsn);
        let coverage = Coverage::new(&branch, &self.repositories, size);
        if coverage.run_of(backup).is_none() || coverage.gap_from(start).is_some() {
            return Some(branch.segment_at(coverage.end_from(start), size).to_string());
        }
        let segments = self.repositories.iter().flat_map(|repository| repository.segments.keys());
        let mut later = segments.filter(|segment| segment.timeline > backup.timeline && segment.end(size) > start);
        let orphan = later.find(|segment| !self.histories.contains_key(&segment.timeline))?;
        Some(format!("{:08X}.history", orphan.timeline.0))
    }

    /// The backups and recovery windows. Abandoned branches whose backups have expired are left out.
    pub fn catalog(&self) -> Catalog {
        let branches = self.branches();
        let windows = |repositories: &[RepositoryListing]| {
            let windows = branches.iter().rev().map(|it| Coverage::new(it, repositories, self.segment_size).window());
            windows.filter(|window| window.abandoned.is_none() || !window.spans.is_empty()).collect()
        };
        let repository = |listed: &RepositoryListing| Repository {
            number: listed.number,
            error: listed.error.as_ref().map(ToString::to_string),
            backups: listed.backups.clone(),
            windows: windows(std::slice::from_ref(listed)),
        };
        let timelines = self.histories.keys().copied();
        Catalog {
            repositories: self.repositories.iter().map(repository).collect(),
            windows: windows(&self.repositories),
            stray_timelines: timelines.filter(|it| !branches.iter().any(|branch| branch.contains(*it))).collect(),
            earlier_versions: self.earlier.iter().filter_map(Self::as_earlier_version).collect(),
        }
    }

    fn as_earlier_version(&self) -> Option<EarlierVersion> {
        let Catalog { repositories, windows, .. } = self.catalog();
        let mut backups: Vec<_> = repositories.into_iter().flat_map(|repository| repository.backups).collect();
        backups.sort_by_key(|backup| backup.ended);
        (!backups.is_empty()).then_some(EarlierVersion { version: self.version?, backups, windows })
    }
}
