//! Prints events as plain lines, for logs and pipes.

use std::io::Write as _;
use std::time::{Duration, Instant};

use super::event::Event;
use super::sink::Sink;
use super::{drill, measurements, rehearsal, restore, site, status, summary, workflow};

/// The least time between two lines about the progress of a restore.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Plain {
    started: Instant,
    last_progress: Option<Instant>,
}

impl Default for Plain {
    fn default() -> Self {
        Self { started: Instant::now(), last_progress: None }
    }
}

impl Sink for Plain {
    fn event(&mut self, event: &Event) {
        let seconds = self.started.elapsed().as_secs_f32();
        let line = match event {
            Event::Remark { text } => format!("note: {text}"),
            Event::Measured { host, figures } => format!("measured: {}", measurements::render(host, figures)),
            Event::Status { hosts, measured, last_backup, runs, restore_tests, copies, .. } => {
                status::render(hosts, measured.as_ref(), last_backup.as_deref(), runs, restore_tests, copies)
            }
            Event::SiteStatus { sites } => site::render(sites),
            Event::RestorePlanned(plan) => plan.render(),
            Event::RestoreProgress(progress) => {
                if self.last_progress.is_some_and(|last| last.elapsed() < PROGRESS_INTERVAL) {
                    return;
                }
                self.last_progress = Some(Instant::now());
                format!("[{seconds:6.1}s] {}: {}", progress.host, progress.render())
            }
            Event::CopyReady(copy) => copy.render(),
            Event::RestoreDiscards(loss) => loss.render(),
            Event::Rehearsed { host, pg_upgrade_ms, outage_ms } => rehearsal::render(host, *pg_upgrade_ms, *outage_ms),
            Event::RestoreTested(test) => restore::render_test(test),
            Event::FaultMeasured(result) => format!("[{seconds:6.1}s] {}", drill::render_fault(result)),
            Event::DrillFinished { report, files } => drill::render(report, files),
            Event::WorkflowPlanned { workflow, steps } => workflow::render(workflow, steps),
            Event::WorkflowStepStarted { step } => format!("step: {step}"),
            Event::Planned { text, .. } => text.trim_end().to_owned(),
            Event::StageStarted { stage } => format!("[{seconds:6.1}s] == {stage}"),
            Event::StepDone { host, step, milliseconds } => {
                format!("[{seconds:6.1}s] {host}: {step} ({}.{} s)", milliseconds / 1000, milliseconds % 1000 / 100)
            }
            Event::StepWaits { host, step, why } => format!("[{seconds:6.1}s] {host}: {step}: {why}"),
            Event::Waiting { what } => format!("[{seconds:6.1}s] waiting: {what}"),
            Event::Failed(failure) => {
                let _closed = writeln!(std::io::stderr(), "error: {failure}");
                return;
            }
            Event::Verified { what } => format!("[{seconds:6.1}s] verified: {what}"),
            Event::Finished { changes, milliseconds, next } => summary::render(*changes, *milliseconds, next),
            Event::Started { .. }
            | Event::Connecting { .. }
            | Event::Gathered { .. }
            | Event::StepStarted { .. }
            | Event::WorkflowStepDone { .. }
            | Event::HostDone { .. } => return,
        };
        // A closed output must not stop the run.
        let _closed = writeln!(std::io::stdout(), "{line}");
    }
}
