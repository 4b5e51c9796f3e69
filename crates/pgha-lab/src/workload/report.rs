//! The results of the insert workload.

use std::fmt;

/// A writer's number and the row's number.
pub(super) type Key = (i32, i64);

/// What the clients saw, and what the table held at the end.
#[derive(Debug, Clone, PartialEq, serde::Serialize)]
pub struct Report {
    /// Rows whose commit was acknowledged.
    pub acknowledged: usize,
    /// Acknowledged rows that the table does not hold. Anything but 0 is a broken promise.
    pub lost: usize,
    /// Rows sent whose fate the client never learned.
    pub in_doubt: usize,
    /// Those of them that the table holds.
    pub in_doubt_kept: usize,
    /// Attempts certainly without effect: no connection, or refused by the server.
    pub refused: usize,
    /// Rows that the table holds although the client was told no. Anything but 0 is a broken promise, too.
    pub refused_kept: usize,
    /// The longest time between two acknowledged commits, in seconds.
    pub longest_gap: f64,
    /// When that gap began, in seconds from the start.
    pub longest_gap_at: f64,
    /// When the first attempt failed, in seconds from the start, and why.
    pub first_error: Option<(f64, String)>,
    /// How long the clients wrote, in seconds.
    pub seconds: f64,
}

impl Report {
    /// Whether every promise was kept.
    pub fn holds(&self) -> bool {
        self.lost == 0 && self.refused_kept == 0
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "acknowledged rows   {} in {:.1} s", self.acknowledged, self.seconds)?;
        writeln!(f, "  lost              {}", self.lost)?;
        writeln!(f, "in doubt            {}, of which {} are in the table", self.in_doubt, self.in_doubt_kept)?;
        writeln!(f, "rejected attempts   {}, of which {} are in the table", self.refused, self.refused_kept)?;
        write!(f, "longest outage      {:.2} s, {:.1} s after the start", self.longest_gap, self.longest_gap_at)?;
        if let Some((when, why)) = &self.first_error {
            write!(f, "\nfirst error         {when:.1} s after the start: {why}")?;
        }
        Ok(())
    }
}
