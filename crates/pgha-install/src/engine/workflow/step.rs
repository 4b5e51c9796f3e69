//! What a command defines to be a workflow: its steps, and their preconditions, actions and postconditions.

use super::error::WorkflowError;

/// One step of a workflow. `T` tells the [`Workflow`] what to do.
#[derive(Debug)]
pub(crate) struct Step<T> {
    /// Identifies the step in the output and in the stored progress.
    pub(crate) name: String,
    pub(crate) task: T,
    pub(crate) evidence: Evidence,
    /// A value that the action changes, such as a boot ID. It shows whether an interrupted action has taken effect.
    pub(crate) marker: Option<String>,
}

/// What the current state of the hosts and the local files shows about a step. It overrides the stored progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Evidence {
    Complete,
    Incomplete,
    /// The step leaves no trace, so the stored progress decides.
    Unknown,
}

impl<T> Step<T> {
    pub(crate) fn new(name: impl Into<String>, task: T, evidence: Evidence) -> Self {
        Self { name: name.into(), task, evidence, marker: None }
    }

    /// Makes the step part of an enclosing workflow.
    pub(crate) fn map<U>(self, wrap: impl FnOnce(T) -> U) -> Step<U> {
        Step { name: self.name, task: wrap(self.task), evidence: self.evidence, marker: self.marker }
    }
}

/// What became of a step that was to be undone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Undo {
    /// Nothing of it is left, so the step before it is next.
    Done,
    /// It stays, and so do all steps before it.
    Stop,
}

/// Carries out steps. The first error stops the workflow, and the next run resumes after the last step that was not undone.
pub(crate) trait Workflow {
    type Task;
    type Error: WorkflowError;

    /// Whether the progress must be saved before and after each step and each undo. If that fails, the run stops.
    const DURABLE: bool = false;

    /// Checks, or waits for, what makes the action safe.
    async fn precondition(&mut self, _task: &Self::Task) -> Result<(), Self::Error> {
        Ok(())
    }

    async fn action(&mut self, task: &Self::Task) -> Result<(), Self::Error>;

    /// Checks, or waits for, the action's result. Only then is the step recorded as done.
    async fn postcondition(&mut self, task: &Self::Task) -> Result<(), Self::Error>;

    /// Called for a failed step, however far it came, and then for the earlier ones in reverse, also those of an earlier run.
    /// It must be safe to repeat: the next run of a durable workflow first completes an interrupted undo.
    async fn undo(&mut self, _task: &Self::Task) -> Result<Undo, Self::Error> {
        Ok(Undo::Stop)
    }
}
