//! Prints the steps of a workflow, runs those that are left, and saves the progress after each.

use jiff::Timestamp;

use super::progress::{Identity, Progress};
use super::schedule::{Previous, Schedule, StepState};
use super::step::{Step, Workflow};
use super::store::Store;
use crate::output::Reporter;
use crate::output::event::Event;
use crate::output::workflow::WorkflowStep;

/// Reads the stored progress, and reports the steps and which of them are done. Writes nothing.
pub(crate) async fn schedule<T>(
    store: &Store<'_>,
    reporter: &Reporter,
    workflow: Identity,
    operator: &str,
    steps: Vec<Step<T>>,
) -> Schedule<T> {
    let schedule = Schedule::new(workflow, operator, steps, store.load().await, Timestamp::now());
    if schedule.steps.is_empty() {
        return schedule;
    }
    let describe = |it: &Progress| format!("`{}` ({}, {:.0})", it.workflow, it.operator, it.updated);
    let note = match &schedule.previous {
        Previous::None => None,
        Previous::Resumed(progress) => Some(format!("resuming the interrupted {}", describe(progress))),
        Previous::Ignored(progress, why) => Some(format!("ignoring the progress of {}: {why}", describe(progress))),
    };
    if let Some(text) = note {
        reporter.report(&Event::Remark { text });
    }
    let steps = schedule.steps.iter();
    let steps = steps.map(|(step, state)| WorkflowStep { name: step.name.clone(), done: *state == StepState::Done });
    reporter
        .report(&Event::WorkflowPlanned { workflow: schedule.progress.workflow.to_string(), steps: steps.collect() });
    schedule
}

/// Saves the progress before the first step, for a workflow that has been confirmed and whose steps have markers.
pub(crate) async fn checkpoint<T>(schedule: &mut Schedule<T>, store: &Store<'_>, reporter: &Reporter) {
    if !schedule.steps.is_empty() {
        save(&mut schedule.progress, store, reporter).await;
    }
}

/// Runs the remaining steps in order. With a read-only store, the actions are expected to print their plans only.
pub(crate) async fn execute<W: Workflow>(
    schedule: Schedule<W::Task>,
    workflow: &mut W,
    store: &Store<'_>,
    reporter: &Reporter,
) -> Result<(), W::Error> {
    let Schedule { steps, mut progress, .. } = schedule;
    let report = |event: Event| {
        if !store.read_only {
            reporter.report(&event);
        }
    };
    for (step, state) in steps.iter().filter(|(_, state)| *state != StepState::Done) {
        report(Event::WorkflowStepStarted { step: step.name.clone() });
        if *state == StepState::Pending {
            workflow.precondition(&step.task).await?;
            workflow.action(&step.task).await?;
        }
        workflow.postcondition(&step.task).await?;
        progress.done.insert(step.name.clone());
        if steps.iter().all(|(step, _)| progress.is_done(&step.name)) {
            finish(&mut progress, store, reporter).await;
        } else {
            save(&mut progress, store, reporter).await;
        }
        report(Event::WorkflowStepDone { step: step.name.clone() });
    }
    // Every step was done before this run.
    if !progress.finished && !steps.is_empty() {
        finish(&mut progress, store, reporter).await;
    }
    Ok(())
}

async fn finish(progress: &mut Progress, store: &Store<'_>, reporter: &Reporter) {
    progress.finished = true;
    // It may be the checksum of passwords, and is no longer needed.
    progress.workflow.fingerprint.clear();
    save(progress, store, reporter).await;
}

/// A failure is only a warning: without the progress, the next run repeats steps.
async fn save(progress: &mut Progress, store: &Store<'_>, reporter: &Reporter) {
    progress.sequence = progress.sequence.saturating_add(1);
    progress.updated = Timestamp::now();
    if let Err(failure) = store.save(progress).await {
        reporter.report(&Event::Remark { text: format!("cannot save the progress on any host: {failure}") });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::workflow::step::Evidence;

    /// Logs its calls, and fails in the one named `failing`.
    struct Recorder {
        calls: Vec<String>,
        failing: &'static str,
    }

    impl Recorder {
        fn call(&mut self, name: &str, task: char) -> Result<(), ()> {
            let call = format!("{name} {task}");
            let result = if call == self.failing { Err(()) } else { Ok(()) };
            self.calls.push(call);
            result
        }
    }

    impl Workflow for Recorder {
        type Task = char;
        type Error = ();

        async fn precondition(&mut self, task: &char) -> Result<(), ()> {
            self.call("pre", *task)
        }

        async fn action(&mut self, task: &char) -> Result<(), ()> {
            self.call("act", *task)
        }

        async fn postcondition(&mut self, task: &char) -> Result<(), ()> {
            self.call("post", *task)
        }
    }

    async fn calls(failing: &'static str) -> (String, bool) {
        let (store, reporter) = (Store::new(&[], true), Reporter::new(true, &[]));
        let mut schedule = schedule(&store, &reporter, Identity::new("test", Vec::new()), "", Vec::new()).await;
        let states = [StepState::Done, StepState::Unverified, StepState::Pending, StepState::Pending];
        schedule.steps = ('a'..).map(|task| Step::new(task, task, Evidence::Unknown)).zip(states).collect();
        let mut recorder = Recorder { calls: Vec::new(), failing };
        let result = execute(schedule, &mut recorder, &store, &reporter).await;
        (recorder.calls.join(", "), result.is_ok())
    }

    #[tokio::test]
    async fn what_is_left_runs_in_order_until_the_first_failure() {
        assert_eq!(calls("").await, ("post b, pre c, act c, post c, pre d, act d, post d".to_owned(), true));
        assert_eq!(calls("pre c").await, ("post b, pre c".to_owned(), false));
        assert_eq!(calls("post c").await, ("post b, pre c, act c, post c".to_owned(), false));
    }
}
