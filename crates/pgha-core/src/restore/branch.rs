//! The branches of a cluster's history: the current one, and those that restores have abandoned.

use std::iter;

use jiff::{SignedDuration, Timestamp};

use super::catalog::Backup;
use super::history_file::{HistoryFile, RestoreMark};
use super::listing::Listing;
use crate::types::lsn::{Lsn, Segment, SegmentSize, Switch, Timeline, TimelineHistory};

/// The reason in a history file after an ordinary promotion.
const NO_TARGET: &str = "no recovery target specified";

/// A former primary may archive its last segments for this long after its successor's.
const LATE_ARCHIVING: SignedDuration = SignedDuration::from_mins(5);

/// A timeline with its ancestors.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Branch {
    /// The last timeline.
    pub timeline: Timeline,
    /// Its ancestors.
    pub history: TimelineHistory,
    /// When a restore made it the cluster's history.
    pub since: Option<Timestamp>,
    /// When a restore replaced it.
    pub abandoned: Option<Timestamp>,
}

impl Branch {
    /// The branch that ends with this timeline.
    pub(super) fn of(listing: &Listing, timeline: Timeline) -> Self {
        let history = listing.histories.get(&timeline).map(|(file, _)| file.history.clone()).unwrap_or_default();
        Self { timeline, history, since: None, abandoned: None }
    }

    /// Each timeline but the first, with the switch that began it.
    pub fn switches(&self) -> impl Iterator<Item = (Timeline, &Switch)> {
        self.history.0.iter().skip(1).map(|switch| switch.parent).chain([self.timeline]).zip(&self.history.0)
    }

    /// Whether this timeline is the last one or an ancestor.
    pub(super) fn contains(&self, timeline: Timeline) -> bool {
        timeline == self.timeline || self.history.end_of(timeline).is_some()
    }

    /// Whether recovery can go from this backup along the branch.
    pub fn follows(&self, backup: &Backup) -> bool {
        backup.timeline == self.timeline
            || self.history.end_of(backup.timeline).is_some_and(|end| backup.stop_lsn <= end)
    }

    /// The file from which recovery reads this position. A segment with a switch in it is read from the new timeline.
    pub fn segment_at(&self, position: Lsn, size: SegmentSize) -> Segment {
        let end = Segment::of(self.timeline, position, size).end(size);
        let begun = self.switches().filter(|(_, switch)| switch.switched_at < end).last().map(|(timeline, _)| timeline);
        let first = self.history.0.first().map_or(self.timeline, |switch| switch.parent);
        Segment::of(begun.unwrap_or(first), position, size)
    }
}

impl Listing {
    /// The branch that the cluster is on, as far as the archive has it.
    pub fn current_branch(&self) -> Branch {
        let is_archived = |timeline: &Timeline| timeline.0 == 1 || self.histories.contains_key(timeline);
        let own = self.own_timelines.iter().copied().filter(is_archived).max();
        Branch::of(self, own.unwrap_or_else(|| self.likely_timeline(Timeline(u32::MAX))))
    }

    /// The timeline that the cluster is on, even if its history file is not archived yet.
    pub fn current_timeline(&self) -> Timeline {
        self.own_timelines.iter().copied().max().unwrap_or_else(|| self.current_branch().timeline)
    }

    /// The history file of each timeline of `branch` but the first, also of those whose own file no repository has.
    pub fn history_files(&self, branch: &Branch) -> Vec<(Timeline, HistoryFile)> {
        let file = |(index, (timeline, _))| {
            let history = TimelineHistory(branch.history.0[..=index].to_vec());
            (timeline, HistoryFile { history, mark: self.histories.get(&timeline).and_then(|(file, _)| file.mark) })
        };
        branch.switches().enumerate().map(file).collect()
    }

    /// The branches that have been the cluster's, newest first.
    pub(super) fn branches(&self) -> Vec<Branch> {
        let mut branches = Vec::new();
        let mut branch = self.current_branch();
        while let Some(mark) = self.last_restore(&branch) {
            branches.push(Branch { since: Some(mark.at), ..branch });
            branch = Branch { abandoned: Some(mark.at), ..Branch::of(self, mark.replaced) };
        }
        branches.push(branch);
        branches
    }

    /// A recovery by hand leaves no mark, but its target is in the history.
    fn last_restore(&self, branch: &Branch) -> Option<RestoreMark> {
        let marked = self.histories.get(&branch.timeline)?.0.mark;
        let targeted = branch.switches().filter(|(_, switch)| switch.reason != NO_TARGET).last();
        let by_hand = targeted.filter(|(timeline, _)| marked.is_none_or(|mark| mark.timeline < *timeline));
        let by_hand = by_hand.and_then(|(timeline, _)| {
            Some(RestoreMark { timeline, replaced: self.likely_timeline(timeline), at: self.first_archived(timeline)? })
        });
        by_hand.or(marked).filter(|mark| mark.replaced < branch.timeline)
    }

    /// When the first file of a timeline arrived. Its history file is archived again after each promotion.
    fn first_archived(&self, timeline: Timeline) -> Option<Timestamp> {
        let segments = self.repositories.iter().flat_map(|repository| &repository.segments);
        let times = segments.filter(|(segment, _)| segment.timeline == timeline).map(|(_, at)| *at);
        times.chain([self.histories.get(&timeline)?.1]).min()
    }

    /// The cluster's last timeline below `limit`, judged by the archive alone: the highest that is not stray.
    fn likely_timeline(&self, limit: Timeline) -> Timeline {
        let mut candidates = self.histories.range(..limit).rev().map(|(timeline, _)| *timeline);
        candidates.find(|timeline| !self.looks_stray(*timeline)).unwrap_or(Timeline(1))
    }

    /// A timeline is stray if the cluster has kept archiving on a lower one, and took no backup on it.
    fn looks_stray(&self, timeline: Timeline) -> bool {
        let Some((file, begun)) = self.histories.get(&timeline) else { return false };
        let mut backups = self.repositories.iter().flat_map(|repository| &repository.backups);
        if file.mark.is_some_and(|mark| mark.timeline == timeline) || backups.any(|it| it.timeline == timeline) {
            return false;
        }
        let archived = |is_wanted: &dyn Fn(Timeline) -> bool| {
            let segments = self.repositories.iter().flat_map(|repository| &repository.segments);
            segments.filter(|(segment, _)| is_wanted(segment.timeline)).map(|(_, at)| *at).max()
        };
        let Some(lower) = archived(&|other| other < timeline) else { return false };
        if file.history.0.last().is_some_and(|switch| switch.reason != NO_TARGET) {
            return lower > *begun;
        }
        let last = iter::once(*begun).chain(archived(&|other| other == timeline)).max().unwrap_or(*begun);
        lower.duration_since(last) > LATE_ARCHIVING
    }
}
