//! The connected hosts of a run, which every stage works on.

use std::time::Instant;

use crate::engine::behavior::Acceptance;
use crate::engine::interrupt::Interrupt;
use crate::engine::outcome::Outcome;
use crate::engine::workflow::{Identity, Step, Store, WorkflowRun};
use crate::host::agents;
use crate::host::remote::Remote;
use crate::output::Reporter;
use crate::output::event::{Event, Failure};
use crate::roles::Blueprint;

#[derive(Clone, Copy)]
pub(crate) struct RunOptions<'a> {
    /// The verb's name in the run log.
    pub(crate) verb: &'static str,
    /// `user@machine`, for the lock and the run log.
    pub(crate) operator: &'a str,
    /// The run takes no locks and ends once it has printed the plan.
    pub(crate) read_only: bool,
    /// `--force`: switchovers and restarts interrupt long transactions through the pooler.
    pub(crate) force: bool,
    /// Whether the verb brings the hosts to the state of the inventory, or compares them with it.
    pub(crate) applies_inventory: bool,
    /// The inventory before the command's own edits, unless it was loaded as the other site.
    pub(crate) original: Option<&'a str>,
    /// `--rollback`: the inventory may undo changes of newer runs.
    pub(crate) rolls_back: bool,
    /// `--recreate`: dropped databases and schemas are created empty.
    pub(crate) recreates: bool,
    pub(crate) acceptance: &'a Acceptance,
    pub(crate) interrupt: &'a Interrupt,
}

pub(crate) struct Hosts<'a> {
    pub(crate) blueprint: &'a Blueprint,
    pub(crate) options: RunOptions<'a>,
    pub(crate) reporter: &'a Reporter,
    /// The reachable hosts, including those that leave the cluster.
    pub(crate) remotes: Vec<Remote<'a>>,
    /// Why the other hosts could not be connected to.
    pub(super) unreachable: Vec<Failure>,
    pub(super) started: Instant,
}

impl Hosts<'_> {
    /// The reachable members.
    pub(crate) fn members(&self) -> impl Iterator<Item = &Remote<'_>> {
        agents::members(&self.remotes)
    }

    pub(crate) fn all_reachable(&self) -> bool {
        self.unreachable.is_empty()
    }

    pub(crate) fn remark(&self, text: impl Into<String>) {
        self.reporter.report(&Event::Remark { text: text.into() });
    }

    pub(crate) fn report(&self, failures: impl IntoIterator<Item = Failure>) {
        for failure in failures {
            self.reporter.report(&Event::Failed(failure));
        }
    }

    pub(crate) fn report_unreachable(&self) {
        self.report(self.unreachable.clone());
    }

    /// Reports what a step is waiting for.
    pub(crate) fn report_wait(&self, remote: &Remote<'_>, step: &str, why: &str) {
        self.reporter.report(&Event::StepWaits { host: remote.name(), step: step.to_owned(), why: why.to_owned() });
    }

    /// Runs `work`, and reports its start and its duration as a step.
    pub(crate) async fn timed_step<T>(
        &self,
        remote: &Remote<'_>,
        step: &str,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        self.reporter.timed_step(remote.name(), step, Box::pin(work)).await
    }

    /// Prints the steps of a workflow whose progress is stored on these hosts.
    pub(crate) async fn plan_workflow<T>(&self, identity: Identity, steps: Vec<Step<T>>) -> WorkflowRun<'_, T> {
        let store = Store::new(&self.remotes, self.options.read_only);
        WorkflowRun::plan(store, self.reporter, self.options.operator, identity, steps).await
    }

    /// Reports the end of a successful run. `next` are the lines that follow its summary.
    pub(crate) fn report_finished(&self, changes: usize, next: Vec<String>) {
        for remote in &self.remotes {
            self.reporter.report(&Event::HostDone { host: remote.name() });
        }
        self.reporter.report(&Event::finished(changes, self.started, next));
    }

    /// Reports `failures`, and ends the run if there are any.
    pub(crate) fn require_none(&self, failures: Vec<Failure>) -> Result<(), Outcome> {
        let result = if failures.is_empty() { Ok(()) } else { Err(Outcome::Failed) };
        self.report(failures);
        result
    }

    /// Reports a failure that ends the run.
    pub(crate) fn fail(&self, failure: Failure) -> Outcome {
        self.report([failure]);
        Outcome::Failed
    }

    /// Returns all values, or ends the run after reporting every failure.
    pub(crate) fn require_all<T>(&self, results: Vec<Result<T, Failure>>) -> Result<Vec<T>, Outcome> {
        self.require_none(results.iter().filter_map(|result| result.as_ref().err().cloned()).collect())?;
        Ok(results.into_iter().flatten().collect())
    }
}
