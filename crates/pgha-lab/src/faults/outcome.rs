//! What the workloads measured during one fault.

use crate::workload::{self, append, probe};

/// What a fault came to.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Outcome {
    /// What happened, in a few words.
    pub told: String,
    /// What the clients saw that write rows.
    pub workload: workload::Report,
    /// What the clients saw that append to lists.
    pub appends: append::Report,
    /// Which databases took writes.
    pub probe: probe::Report,
    /// From the end of the fault, when clients wrote again, to a complete cluster, in seconds.
    pub complete_after: f64,
}

impl std::fmt::Display for Outcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "gap {:>5.2} s, {} of {} rows lost, {}, complete {:.1} s later",
            self.workload.longest_gap, self.workload.lost, self.workload.acknowledged, self.told, self.complete_after
        )
    }
}
