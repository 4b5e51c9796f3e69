//! Progress bars for a terminal: one line per host, with its current step and the elapsed time.

use std::collections::BTreeMap;
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressStyle};

use super::event::Event;
use super::sink::Sink;
use super::{drill, measurements, rehearsal, restore, site, status, summary, workflow};

/// The interval between redraws.
const TICK: Duration = Duration::from_millis(100);
const TEMPLATE: &str = "{spinner} {prefix} [{elapsed:>4}] {wide_msg}";

pub(super) struct Bars {
    all: MultiProgress,
    hosts: BTreeMap<String, ProgressBar>,
}

impl Bars {
    pub(super) fn new(hosts: &[String]) -> Self {
        let all = MultiProgress::new();
        let width = hosts.iter().map(String::len).max().unwrap_or(0);
        // A test checks the template.
        let style = ProgressStyle::with_template(TEMPLATE)
            .unwrap_or_else(|_wrong| ProgressStyle::default_spinner())
            .tick_strings(&["⠋", "⠙", "⠹", "⠸", "⠼", "⠴", "⠦", "⠧", "✓"]);
        let hosts = hosts
            .iter()
            .map(|host| {
                let bar = all.add(ProgressBar::new_spinner());
                bar.set_style(style.clone());
                bar.set_prefix(format!("{host:width$}"));
                (host.clone(), bar)
            })
            .collect();
        Self { all, hosts }
    }

    fn set(&self, host: &str, text: String) {
        if let Some(bar) = self.hosts.get(host) {
            bar.enable_steady_tick(TICK);
            bar.set_message(text);
        }
    }

    fn print(&self, text: &str) {
        // A closed output must not stop the run.
        let _closed = self.all.println(text);
    }
}

impl Sink for Bars {
    fn suspend(&mut self, suspended: bool) {
        for bar in self.hosts.values() {
            if suspended {
                bar.disable_steady_tick();
            } else {
                bar.enable_steady_tick(TICK);
            }
        }
        if suspended {
            // If the terminal is closed, the prompt fails by itself.
            let _closed = self.all.clear();
        }
    }

    fn event(&mut self, event: &Event) {
        match event {
            Event::Remark { text } => self.print(&format!("note: {text}")),
            Event::Connecting { host, address } => self.set(host, format!("connecting to {address}")),
            Event::Gathered { host } => self.set(host, "inspected".to_owned()),
            Event::Measured { host, figures } => {
                self.print(&format!("measured: {}", measurements::render(host, figures)));
            }
            Event::Status { hosts, measured, last_backup, runs, restore_tests, copies, .. } => {
                for bar in self.hosts.values() {
                    bar.finish_and_clear();
                }
                self.print(&status::render(
                    hosts,
                    measured.as_ref(),
                    last_backup.as_deref(),
                    runs,
                    restore_tests,
                    copies,
                ));
            }
            Event::SiteStatus { sites } => {
                for bar in self.hosts.values() {
                    bar.finish_and_clear();
                }
                self.print(&site::render(sites));
            }
            Event::RestorePlanned(plan) => self.print(&plan.render()),
            Event::RestoreProgress(it) => self.set(&it.host, format!("{} {}", it.bar(), it.render())),
            Event::CopyReady(copy) => self.print(&copy.render()),
            Event::RestoreDiscards(loss) => self.print(&loss.render()),
            Event::Rehearsed { host, pg_upgrade_ms, outage_ms } => {
                self.print(&rehearsal::render(host, *pg_upgrade_ms, *outage_ms));
            }
            Event::RestoreTested(test) => {
                for bar in self.hosts.values() {
                    bar.finish_and_clear();
                }
                self.print(&restore::render_test(test));
            }
            Event::FaultMeasured(result) => self.print(&drill::render_fault(result)),
            Event::DrillFinished { report, files } => {
                for bar in self.hosts.values() {
                    bar.finish_and_clear();
                }
                self.print(&drill::render(report, files));
            }
            Event::WorkflowPlanned { workflow, steps } => self.print(&workflow::render(workflow, steps)),
            Event::WorkflowStepStarted { step } => self.print(&format!("step: {step}")),
            Event::Planned { text, .. } => self.print(text.trim_end()),
            Event::Started { .. } | Event::StageStarted { .. } | Event::WorkflowStepDone { .. } => {}
            Event::StepStarted { host, step } => {
                if let Some(bar) = self.hosts.get(host) {
                    bar.reset_elapsed();
                }
                self.set(host, step.clone());
            }
            Event::StepWaits { host, step, why } => self.set(host, format!("{step}: {why}")),
            Event::StepDone { host, step, .. } => self.set(host, format!("{step}: done")),
            Event::Waiting { what } => {
                for bar in self.hosts.values() {
                    bar.set_message(format!("waiting: {what}"));
                }
            }
            Event::Failed(failure) => {
                if let Some(bar) = failure.host.as_ref().and_then(|host| self.hosts.get(host)) {
                    bar.abandon_with_message(format!("failed: {}", failure.step));
                }
                self.print(&format!("error: {failure}"));
            }
            Event::HostDone { host } => {
                if let Some(bar) = self.hosts.get(host) {
                    bar.finish_with_message("done");
                }
            }
            Event::Verified { what } => self.print(&format!("verified: {what}")),
            Event::Finished { changes, milliseconds, next } => {
                for bar in self.hosts.values() {
                    bar.finish_and_clear();
                }
                self.print(&summary::render(*changes, *milliseconds, next));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_template_is_valid() {
        assert!(ProgressStyle::with_template(TEMPLATE).is_ok());
    }
}
