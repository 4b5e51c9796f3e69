//! The counts of broken guarantees.

use std::{collections::BTreeMap, fmt};

/// What the clients did, and which of their answers were wrong.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize)]
pub struct Report {
    /// Rows that the driver reported as committed, also after a cancel request.
    pub acknowledged: usize,
    /// Acknowledged rows that the table does not hold.
    pub lost: usize,
    /// Rows that were never acknowledged, that a reader saw, and that the table does not hold.
    pub seen_and_lost: usize,
    /// Attempts to cancel an insert.
    pub cancels: usize,
    /// Attempts to terminate a writer.
    pub terminations: usize,
    /// Answered reads.
    pub reads: usize,
    /// By route, the reads that lack a row which was acknowledged before they began. A lost row makes none stale.
    pub stale: BTreeMap<String, usize>,
    /// Grants of the advisory lock.
    pub grants: usize,
    /// Those of a former primary that were requested after a successor had acknowledged a write and granted the lock.
    pub granted_twice: usize,
    /// Rows that the logical consumer received; 0 without a consumer.
    pub received: usize,
    /// Received rows that the table does not hold.
    pub only_consumer: usize,
}

impl Report {
    /// Lost rows, whether acknowledged or seen.
    pub fn all_lost(&self) -> usize {
        self.lost + self.seen_and_lost
    }

    /// Stale reads on all routes.
    pub fn all_stale(&self) -> usize {
        self.stale.values().sum()
    }

    /// Whether every row that a client or the consumer learned of was kept.
    pub fn is_durable(&self) -> bool {
        self.all_lost() == 0 && self.only_consumer == 0
    }

    /// Whether no former primary answered.
    pub fn is_current(&self) -> bool {
        self.all_stale() == 0 && self.granted_twice == 0
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { acknowledged, lost, seen_and_lost, cancels, terminations, reads, grants, received, .. } = self;
        write!(f, "{lost} of {acknowledged} acknowledged and {seen_and_lost} seen rows lost ")?;
        write!(f, "({cancels} cancels, {terminations} terminations), {} of {reads} reads stale", self.all_stale())?;
        for (route, count) in &self.stale {
            write!(f, " ({count} on {route})")?;
        }
        write!(f, ", {} of {grants} locks granted twice, ", self.granted_twice)?;
        if *received == 0 {
            return f.write_str("no consumer");
        }
        write!(f, "{} of {received} rows only at the consumer", self.only_consumer)
    }
}
