//! A model of the WAL archive: full segments and timeline histories, which are never removed.

use std::collections::BTreeMap;

use pgha_core::observation::Lineage;
use pgha_core::types::lsn::Timeline;

use super::wal::{BranchId, Position, Wal};
use crate::time::{Span, Time};

/// Length of a segment.
const SEGMENT: u64 = 1000;

/// Why the archiver fails on its next file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// The archive accepts no files for a while.
    Outage,
    /// An earlier promotion out of the same segment has archived a different `.partial` file.
    OtherPartial,
    /// The archive has the segment with other content.
    OtherSegment,
}

/// The archive.
#[derive(Debug, Default)]
pub struct Archive {
    /// The timelines whose histories are there; of those that came to nothing there are only marks.
    histories: BTreeMap<u32, Option<BranchId>>,
    /// How far the segments of a branch go; those of its ancestors are there before them.
    ends: BTreeMap<BranchId, u64>,
    /// Branches of servers outside the cluster, and when each was archived.
    strays: BTreeMap<BranchId, Time>,
    /// The archiver retries one file and archives nothing after it.
    pub obstacle: Option<Obstacle>,
}

impl Archive {
    /// The end of the newest segment that is full.
    pub fn full(lsn: u64) -> u64 {
        lsn / SEGMENT * SEGMENT
    }

    /// Blocks the archiver, unless it is blocked already.
    pub fn block(&mut self, obstacle: Obstacle) {
        self.obstacle.get_or_insert(obstacle);
    }

    /// Only an outage ends by itself.
    pub fn end_outage(&mut self) {
        self.obstacle.take_if(|obstacle| *obstacle == Obstacle::Outage);
    }

    /// A history comes. What is there stays.
    pub fn add_history(&mut self, timeline: Timeline, branch: BranchId) {
        self.histories.entry(timeline.0).or_insert(Some(branch));
    }

    /// A primary's archiver is at `end` of its branch. Before it came, with the first segment, what its parents left: their
    /// segments, their histories, and marks for the numbers that were skipped.
    pub fn add(&mut self, wal: &Wal, branch: BranchId, end: u64) {
        let known = self.ends.insert(branch, end);
        if known.is_some() {
            return;
        }
        let mut at = branch;
        while let Some(parent) = wal.branch(at).parent {
            self.add_history(wal.timeline(at), at);
            for skipped in wal.timeline(parent.branch).0 + 1..wal.timeline(at).0 {
                self.histories.entry(skipped).or_insert(None);
            }
            at = parent.branch;
        }
    }

    /// A restored backup that was promoted at `at` archives its history and two segments.
    pub fn add_stray(&mut self, wal: &Wal, at: Position, now: Time) {
        self.add(wal, at.branch, Self::full(at.lsn) + 2 * SEGMENT);
        self.strays.insert(at.branch, now);
    }

    /// Whether a server outside the cluster began this branch.
    pub fn is_stray(&self, branch: BranchId) -> bool {
        self.strays.contains_key(&branch)
    }

    /// The stray timelines that have been here for `age` or longer.
    pub fn strays(&self, now: Time, age: Span) -> impl Iterator<Item = Timeline> {
        let is_old = move |branch: BranchId| self.strays.get(&branch).is_some_and(|since| now.since(*since) >= age);
        self.histories.iter().filter(move |(_, branch)| branch.is_some_and(is_old)).map(|(id, _)| Timeline(*id))
    }

    /// A member has taken this ID before any agent could find the stray timeline. The model does not mix their files.
    pub fn forget_stray(&mut self, timeline: Timeline) {
        if self.histories.get(&timeline.0).copied().flatten().is_some_and(|branch| self.is_stray(branch)) {
            self.histories.remove(&timeline.0);
        }
    }

    /// The highest timeline in sequence that is used: `findNewestTimeLine` looks for one history after the other.
    pub fn newest(&self, from: Timeline) -> Timeline {
        let mut newest = from;
        while self.histories.contains_key(&(newest.0 + 1)) {
            newest = Timeline(newest.0 + 1);
        }
        newest
    }

    /// How much of the way to a branch is here.
    pub fn end(&self, wal: &Wal, branch: BranchId) -> u64 {
        let known = |branch| self.ends.get(&branch).copied().unwrap_or(0);
        let mut end = known(branch);
        let mut at = branch;
        while let Some(parent) = wal.branch(at).parent {
            end = end.max(known(parent.branch).min(parent.lsn));
            at = parent.branch;
        }
        end
    }

    /// How far data at `at` gets with what is here. It follows the newest timeline, if that is one of its own future
    /// (`rescanLatestTimeLine`). With a `lineage`, it finds only those timelines.
    pub fn replayed(&self, wal: &Wal, at: Position, lineage: Option<&Lineage>) -> Position {
        let own = wal.timeline(at.branch);
        let newest = lineage.map_or(self.newest(own), |lineage| {
            let later = lineage.keys().filter(|timeline| **timeline > own);
            later.take_while(|timeline| self.histories.contains_key(&timeline.0)).last().copied().unwrap_or(own)
        });
        let target = self.histories.get(&newest.0).copied().flatten();
        let follows = |branch: &BranchId| wal.contains(Position { branch: *branch, lsn: u64::MAX }, at);
        let branch = target.filter(follows).unwrap_or(at.branch);
        let end = self.end(wal, branch);
        if end > at.lsn { wal.on_the_way(branch, end) } else { at }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeline_is_followed_once_its_history_is_there_and_it_has_not_parted() {
        let (mut wal, mut archive) = (Wal::default(), Archive::default());
        let root = wal.initdb(0);
        let at = |lsn| Position { lsn, ..root };
        archive.add(&wal, root.branch, 2000);
        let next = wal.promote(at(2500), Timeline(2), 1);
        assert_eq!(archive.replayed(&wal, at(1500), None), at(2000));
        archive.add(&wal, next.branch, 4000);
        assert_eq!(archive.replayed(&wal, at(1500), None), Position { lsn: 4000, ..next });
        assert_eq!(archive.replayed(&wal, at(2600), None), at(2600));
        assert_eq!(archive.newest(Timeline(1)), Timeline(3));
    }
}
