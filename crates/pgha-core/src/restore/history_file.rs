//! Timeline history files, with the comment by which pgha records a restore.
//!
//! PostgreSQL copies a history file, comments included, into those of all later timelines. So the archive alone tells
//! which branch was the cluster's at any time, even after the loss of every host.

use std::fmt;

use jiff::Timestamp;

use crate::types::lsn::{ParseHistoryError, Switch, Timeline, TimelineHistory};

const PREFIX: &str = "# pgha restore: timeline ";

/// The record of a restore of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestoreMark {
    /// The timeline that the restore began.
    pub timeline: Timeline,
    /// The cluster's timeline until then.
    pub replaced: Timeline,
    /// When the old primary had stopped.
    pub at: Timestamp,
}

impl RestoreMark {
    fn parse(line: &str) -> Option<Self> {
        let (timeline, rest) = line.strip_prefix(PREFIX)?.split_once(" replaced timeline ")?;
        let (replaced, at) = rest.split_once(" at ")?;
        let (timeline, replaced) = (Timeline(timeline.parse().ok()?), Timeline(replaced.parse().ok()?));
        (replaced < timeline).then_some(Self { timeline, replaced, at: at.trim().parse().ok()? })
    }
}

/// The content of a `.history` file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HistoryFile {
    /// The ancestors of the timeline.
    pub history: TimelineHistory,
    /// The last restore among them.
    pub mark: Option<RestoreMark>,
}

impl HistoryFile {
    /// Reads a `.history` file.
    pub fn parse(text: &str) -> Result<Self, ParseHistoryError> {
        Ok(Self { history: TimelineHistory::parse(text)?, mark: text.lines().rev().find_map(RestoreMark::parse) })
    }

    /// Drops the timelines that recovery never reached.
    ///
    /// PostgreSQL names the target timeline as the parent even if recovery stopped on an ancestor of it. `pg_rewind`
    /// would then take the wrong position for the fork.
    #[must_use]
    pub fn without_unreached(self) -> Self {
        let Some((last, earlier)) = self.history.0.split_last() else { return self };
        let Some(unreached) = earlier.iter().position(|switch| switch.switched_at >= last.switched_at) else {
            return self;
        };
        let mut switches = earlier[..unreached].to_vec();
        switches.push(Switch { parent: earlier[unreached].parent, ..last.clone() });
        Self { history: TimelineHistory(switches), ..self }
    }
}

impl fmt::Display for HistoryFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(RestoreMark { timeline, replaced, at }) = self.mark {
            writeln!(f, "{PREFIX}{timeline} replaced timeline {replaced} at {at}")?;
        }
        self.history.0.iter().try_for_each(|it| writeln!(f, "{}\t{}\t{}", it.parent, it.switched_at, it.reason))
    }
}
