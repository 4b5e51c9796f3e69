//! What the workloads measured during one fault.

use std::fmt;

use crate::workload::{self, append, guarantees, probe};

/// The measurements of a trial that passed.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Outcome {
    /// How the cluster responded.
    #[serde(rename = "told")]
    pub summary: String,
    /// The clients that insert rows.
    pub workload: workload::Report,
    /// The clients that append to lists.
    pub appends: append::Report,
    /// The interrupted writers, the readers, the contenders for a lock and the consumer.
    pub guarantees: guarantees::Report,
    /// Which servers accepted writes.
    pub probe: probe::Report,
    /// Seconds from the end of the fault, with clients writing again, until the cluster was healthy.
    pub complete_after: f64,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { workload, guarantees, summary, complete_after, .. } = self;
        write!(
            f,
            "outage {:>5.2} s, {} of {} rows lost, {summary}, healthy {complete_after:.1} s later; {guarantees}",
            workload.longest_gap, workload.lost, workload.acknowledged
        )
    }
}
