//! The steps of a workflow, as data and as text.

use serde::Serialize;

/// One step of a workflow.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct WorkflowStep {
    /// What the step does.
    pub name: String,
    /// Whether an earlier run has completed it.
    pub done: bool,
}

/// A numbered list of the steps.
pub(super) fn render(workflow: &str, steps: &[WorkflowStep]) -> String {
    let line = |(step, number): (&WorkflowStep, usize)| {
        format!("\n  {number}. {}{}", step.name, if step.done { " (done)" } else { "" })
    };
    format!("Steps of `{workflow}`:{}", steps.iter().zip(1..).map(line).collect::<String>())
}
