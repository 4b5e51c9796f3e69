//! The plan of a drill, as data and as text.

use std::fmt;

use serde::Serialize;

use super::report::Fault;

/// What a drill will do.
#[derive(Debug, Clone, Serialize)]
pub struct DrillPlan {
    /// The cluster's name.
    pub cluster: String,
    /// The current primary.
    pub primary: String,
    /// The faults, in order.
    pub faults: Vec<Fault>,
    /// All steps, as sentences.
    pub steps: Vec<String>,
    /// What the operator accepts by confirming.
    pub warnings: Vec<String>,
}

impl fmt::Display for DrillPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Drill of cluster {}, whose primary is {}:", self.cluster, self.primary)?;
        for (step, number) in self.steps.iter().zip(1..) {
            writeln!(f, "  {number}. {step}")?;
        }
        self.warnings.iter().try_for_each(|warning| writeln!(f, "warning: {warning}"))
    }
}
