//! What `pgha-install drill` reports: its plan and its results, as data, text and HTML.

mod html;
mod plan;
mod plot;
mod report;
mod text;

pub use html::html;
pub use plan::DrillPlan;
pub use report::{DrillReport, Fault, FaultResult, Verdict};
pub(super) use text::{render, render_fault};
