//! The events of a run, as plain data. Their variant and field names are the released format of `--json`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Instant;

use pgha_core::restore::TestResult;
use serde::Serialize;

use super::drill::{DrillReport, FaultResult};
use super::measurements::{Measurements, SavedMeasurements};
use super::restore::{RestoreLoss, RestorePlan, RestoreProgress, RestoredCopy, SideCopy};
use super::site::SiteSummary;
use super::status::{HostStatus, RunRecord};
use super::workflow::WorkflowStep;

/// One event of a run.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// A run starts. Always the first event.
    Started {
        /// Version of the event format. A later version may lack fields of this one.
        schema: u32,
        /// Version of `pgha-install`.
        version: &'static str,
        /// Path of the inventory.
        inventory: String,
    },
    /// A note or warning for the operator.
    Remark {
        /// The message.
        text: String,
    },
    /// The installer connects to a host.
    Connecting {
        /// The host.
        host: String,
        /// Its address.
        address: String,
    },
    /// The facts of a host have been gathered.
    Gathered {
        /// The host.
        host: String,
    },
    /// A host has finished the measurements of `check`.
    Measured {
        /// The host.
        host: String,
        /// The results.
        figures: Measurements,
    },
    /// The report of `status`.
    Status {
        /// The state of each host.
        hosts: Vec<HostStatus>,
        /// The results of the latest `check`.
        measured: Option<SavedMeasurements>,
        /// When the latest backup started, by the clock of the archive host.
        last_backup: Option<String>,
        /// The latest runs that made changes, newest first.
        runs: Vec<RunRecord>,
        /// The newest restore test of each repository, oldest first.
        restore_tests: Vec<TestResult>,
        /// The copies that `restore` has left on the members.
        copies: Vec<SideCopy>,
    },
    /// The report of `site status`, and the part of `status` about the site.
    SiteStatus {
        /// The inventory's site first.
        sites: Vec<SiteSummary>,
    },
    /// `restore` has chosen a member, a backup and a timeline.
    RestorePlanned(RestorePlan),
    /// A member is restoring a copy. Reported once a second.
    RestoreProgress(RestoreProgress),
    /// The copy has reached its target.
    CopyReady(RestoredCopy),
    /// What is lost if the copy becomes the primary. The confirmation follows.
    RestoreDiscards(RestoreLoss),
    /// A restore test has passed or failed.
    RestoreTested(TestResult),
    /// The rehearsal of a major upgrade has been timed.
    Rehearsed {
        /// The member with the side copy.
        host: String,
        /// How long `pg_upgrade` took.
        pg_upgrade_ms: u64,
        /// The expected time without writes.
        outage_ms: u64,
    },
    /// `drill` has measured a fault.
    FaultMeasured(FaultResult),
    /// A drill has ended and cleaned up.
    DrillFinished {
        /// Its results.
        report: DrillReport,
        /// The files to which they were saved.
        files: Vec<String>,
    },
    /// The steps of a workflow are known.
    WorkflowPlanned {
        /// The verb and its arguments.
        workflow: String,
        /// The steps, in order.
        steps: Vec<WorkflowStep>,
    },
    /// A step of the workflow starts.
    WorkflowStepStarted {
        /// The name of the step.
        step: String,
    },
    /// A step of the workflow is complete, and the progress has been saved.
    WorkflowStepDone {
        /// The name of the step.
        step: String,
    },
    /// The plan is ready.
    Planned {
        /// The number of changes.
        changes: usize,
        /// The plan as text.
        text: String,
        /// The plan as JSON.
        plan: serde_json::Value,
        /// What people see of a long plan, unless they pass `--verbose`.
        #[serde(skip)]
        summary: Option<PlanSummary>,
    },
    /// A stage of the run starts.
    StageStarted {
        /// The title of the stage.
        stage: String,
    },
    /// A host begins a step.
    StepStarted {
        /// The host.
        host: String,
        /// The step.
        step: String,
    },
    /// A step is waiting.
    StepWaits {
        /// The host.
        host: String,
        /// The step.
        step: String,
        /// What it is waiting for, or the current state.
        why: String,
    },
    /// A host has finished a step.
    StepDone {
        /// The host.
        host: String,
        /// The step.
        step: String,
        /// How long it took.
        milliseconds: u64,
    },
    /// All hosts wait for something.
    Waiting {
        /// What they are waiting for.
        what: String,
    },
    /// Something failed.
    Failed(Failure),
    /// A host has nothing left to do in this run.
    HostDone {
        /// The host.
        host: String,
    },
    /// A post-install check has passed.
    Verified {
        /// What was checked.
        what: String,
    },
    /// The run has succeeded.
    Finished {
        /// Changes made.
        changes: usize,
        /// How long the run took.
        milliseconds: u64,
        /// The next steps for the operator.
        next: Vec<String>,
    },
}

impl Event {
    /// The first event of a run with this inventory.
    pub fn started(inventory: &Path) -> Self {
        Self::Started { schema: 1, version: env!("CARGO_PKG_VERSION"), inventory: inventory.display().to_string() }
    }

    /// The last event of a successful run.
    pub(crate) fn finished(changes: usize, started: Instant, next: Vec<String>) -> Self {
        Self::Finished { changes, milliseconds: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX), next }
    }

    /// The event for a plan, which it carries both as text and as JSON.
    pub fn planned(changes: usize, plan: &(impl std::fmt::Display + Serialize)) -> Self {
        // Conversion fails only for maps with compound keys, which a plan does not have.
        let (text, plan) = (plan.to_string(), serde_json::to_value(plan).unwrap_or_default());
        Self::Planned { changes, text, plan, summary: None }
    }
}

/// The short form of a plan.
#[derive(Debug, Clone)]
pub struct PlanSummary {
    /// Replaces the text of the plan.
    pub text: String,
    /// The routine steps, whose completion gets no line.
    pub quiet_steps: BTreeSet<String>,
}

/// A failure: where, doing what, why, and what to try.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, schemars::JsonSchema)]
pub struct Failure {
    /// The host, if the failure concerns one.
    pub host: Option<String>,
    /// The step that failed.
    pub step: String,
    /// Why it failed.
    pub cause: String,
    /// What to try.
    pub hint: Option<String>,
}

/// A check that concerns the whole cluster has failed.
pub(crate) fn refusal(cause: impl Into<String>, hint: impl Into<String>) -> Failure {
    Failure { host: None, step: "check".to_owned(), cause: cause.into(), hint: Some(hint.into()) }
}

impl Failure {
    pub(crate) fn with_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(host) = &self.host {
            write!(f, "{host}: ")?;
        }
        write!(f, "{}", self.step)?;
        let mut lines = self.cause.lines();
        if let Some(first) = lines.next() {
            write!(f, ": {first}")?;
        }
        for line in lines {
            write!(f, "\n    {line}")?;
        }
        if let Some(hint) = &self.hint {
            write!(f, "\n  try: {hint}")?;
        }
        Ok(())
    }
}
