//! Applies single changes to a host, and reports them.

use std::time::Duration;

use super::context::{Run, Work};
use crate::engine::plan::HostPlan;
use crate::host::apt::directory::DirectorySource;
use crate::host::apt::lock::await_package_locks;
use crate::host::manifest::BEGUN;
use crate::host::operation::{Operation, Verb};
use crate::host::remote::Remote;
use crate::host::script::{self, Script};
use crate::output::event::Failure;
use crate::resource::Change;
use crate::roles::{Phase, needs_passphrase};

/// The cause of a step that was skipped after Ctrl-C.
pub(super) const INTERRUPTED: &str = "not started: the run was interrupted";

impl Run<'_> {
    /// Applies a host's changes of one phase.
    pub(crate) async fn host(&self, phase: Phase, remote: &Remote<'_>, plan: &HostPlan) -> Result<(), Failure> {
        for item in self.due(plan, phase) {
            if needs_passphrase(&item.id, self.blueprint, self.facts) {
                let saved = self.blueprint.secrets.confirm_passphrase();
                saved.map_err(|error| remote.failure("save the secrets file", error.to_string()))?;
            }
            self.step(remote, &item.change).await?;
        }
        Ok(())
    }

    /// Applies one change, unless the run has been interrupted.
    pub(crate) async fn step(&self, remote: &Remote<'_>, change: &Change) -> Result<(), Failure> {
        let step = &change.summary;
        self.check_interrupt(remote, step)?;
        self.timed_step(remote, step, apply_change(remote, change, |why| self.report_wait(remote, step, why))).await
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

    /// Fails if the operator has pressed Ctrl-C.
    pub(crate) fn check_interrupt(&self, remote: &Remote<'_>, step: &str) -> Result<(), Failure> {
        if !self.interrupt.is_requested() {
            return Ok(());
        }
        let hint = Some("run again to continue".to_owned());
        Err(Failure { hint, ..remote.failure(step, INTERRUPTED) })
    }
}

/// Records on a host what is now installed there.
pub(super) async fn write_manifest((remote, plan): Work<'_>) -> Result<(), Failure> {
    let Some(manifest) = &plan.manifest else { return Ok(()) };
    apply_change(remote, manifest, |_| {}).await?;
    remote.run_checked("clear the unfinished-run marker", &format!("rm -f {BEGUN}")).await
}

/// The same before the last phase, unless the host still needs its old manifest.
pub(crate) async fn write_manifest_early(work: Work<'_>) -> Result<(), Failure> {
    if work.1.has_late_removals() { Ok(()) } else { write_manifest(work).await }
}

/// Marks the units that `phases` will start or restart, so that the next run does it if this one is interrupted.
pub(super) async fn mark_restarts((remote, plan): Work<'_>, phases: &[Phase]) -> Result<(), Failure> {
    let items = plan.items.iter().filter(|item| phases.contains(&item.phase));
    let units = items.filter_map(|item| match &item.change.operation {
        Operation::RunUnit { unit, verb: Verb::Start | Verb::Restart, .. } => Some(unit.as_str()),
        _ => None,
    });
    let Some(command) = script::forget(units) else { return Ok(()) };
    let step = "begin";
    let output = remote.run(step, &command, &[], Duration::from_secs(60)).await?;
    if output.ok() { Ok(()) } else { Err(remote.failure(step, output.error_summary())) }
}

/// Applies one change, and reports what it has to wait for.
pub(crate) async fn apply_change(remote: &Remote<'_>, change: &Change, report: impl Fn(&str)) -> Result<(), Failure> {
    let mut script = Script::from(&change.operation);
    if change.operation.changes_packages() {
        if let Some(source) = DirectorySource::open(remote, &change.summary).await? {
            script = Box::pin(source.prepare(&change.operation, &report)).await?;
        }
        await_package_locks(remote, &change.summary, &report).await?;
    }
    let on_line = |line: &str| line.strip_prefix("progress: ").into_iter().for_each(&report);
    let output = remote.run_step_streaming(&change.summary, &script, on_line).await?;
    if output.ok() {
        return Ok(());
    }
    let mut cause = format!("exit status {}: {}", output.status, output.error_summary());
    if let Some(unit) = change.operation.journal() {
        cause.push_str(&remote.journal(unit).await);
    }
    Err(remote.failure(&change.summary, cause))
}
