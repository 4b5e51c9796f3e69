//! Timeline IDs and timeline history files.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::position::Lsn;

/// A timeline number (`TimeLineID`), 1 or greater in a running cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(transparent)]
pub struct Timeline(pub u32);

impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// One line of a `.history` file: `parent` ended at `switched_at`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switch {
    /// The timeline that ended.
    pub parent: Timeline,
    /// The first position that belongs to the next timeline.
    pub switched_at: Lsn,
    /// The reason that PostgreSQL recorded, such as `no recovery target specified`.
    pub reason: String,
}

/// The ancestry of one timeline, oldest first (the content of its `.history` file).
///
/// Timeline 1 has an empty history.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TimelineHistory(pub Vec<Switch>);

impl TimelineHistory {
    /// Reads a `.history` file. Blank lines and comments are skipped, as PostgreSQL does (`readTimeLineHistory`).
    pub fn parse(text: &str) -> Result<Self, ParseHistoryError> {
        let mut switches = Vec::new();
        for (index, line) in text.lines().enumerate() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let wrong = || ParseHistoryError { line: index + 1, text: line.to_owned() };
            let mut fields = line.splitn(3, '\t');
            let parent = fields.next().and_then(|field| field.trim().parse().ok()).ok_or_else(wrong)?;
            let switched_at = fields.next().and_then(|field| field.parse().ok()).ok_or_else(wrong)?;
            switches.push(Switch {
                parent: Timeline(parent),
                switched_at,
                reason: fields.next().unwrap_or_default().to_owned(),
            });
        }
        Ok(Self(switches))
    }

    /// Where this history diverges from `timeline`; `None` if that is not an ancestor.
    ///
    /// This is not always where the next timeline began. A point-in-time recovery can stop before its target timeline
    /// begins; PostgreSQL then records that the target timeline ended there (`writeTimeLineHistory` is passed the
    /// target timeline, `xlog.c` of version 15).
    pub fn end_of(&self, timeline: Timeline) -> Option<Lsn> {
        self.from(timeline)?.iter().map(|switch| switch.switched_at).min()
    }

    /// Whether `pg_rewind` finds the right divergence point for `timeline`. It uses the start of the next timeline
    /// (`findCommonAncestorTimeline`).
    pub fn shows_end_of(&self, timeline: Timeline) -> bool {
        let rises = |switches: &[Switch]| switches.is_sorted_by_key(|switch| switch.switched_at);
        match self.from(timeline) {
            Some(switches) => switches.iter().map(|switch| switch.switched_at).min() == Some(switches[0].switched_at),
            None => rises(&self.0),
        }
    }

    /// The last timeline that `own`, which has this history, shares with `theirs`, and where they diverge; `None` if they do not.
    pub fn fork_point(&self, own: Timeline, other: &Self, theirs: Timeline) -> Option<(Timeline, Lsn)> {
        const OPEN: Lsn = Lsn(u64::MAX);
        let end =
            |history: &Self, newest, timeline| if timeline == newest { Some(OPEN) } else { history.end_of(timeline) };
        let mut newest_first = [own].into_iter().chain(self.0.iter().rev().map(|switch| switch.parent));
        let shared = newest_first.find_map(|it| Some((it, end(self, own, it)?.min(end(other, theirs, it)?))));
        Some(shared.unwrap_or((Timeline(1), Lsn::INVALID))).filter(|(_, at)| *at != OPEN)
    }

    /// The entries from the end of `timeline` onward.
    fn from(&self, timeline: Timeline) -> Option<&[Switch]> {
        let index = self.0.iter().position(|switch| switch.parent == timeline)?;
        self.0.get(index..)
    }
}

/// A line of a `.history` file that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line} of the timeline history is not `timeline<TAB>position<TAB>reason`: `{text}`")]
pub struct ParseHistoryError {
    /// 1-based line number.
    pub line: usize,
    /// The line.
    pub text: String,
}
