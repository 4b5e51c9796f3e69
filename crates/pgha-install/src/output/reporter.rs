//! Sends each event to the terminal or pipe, and to the log file.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use super::event::Event;
use super::sink::Sink;
use super::{bars, json, plain};

/// A command can check the inventory several times, each with a reporter of its own.
static PRINTED_REMARKS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// The destination of a run's events. Clones share it.
#[derive(Clone)]
pub struct Reporter(Arc<Mutex<Sinks>>);

struct Sinks {
    console: Box<dyn Sink>,
    log: Option<Box<dyn Sink>>,
}

/// Passes on the summary of a long plan instead of its text, and leaves out the routine steps of that plan.
struct Summarizing {
    console: Box<dyn Sink>,
    quiet_steps: BTreeSet<String>,
}

impl Sink for Summarizing {
    fn event(&mut self, event: &Event) {
        match event {
            Event::Planned { changes, summary: Some(summary), .. } => {
                self.quiet_steps.clone_from(&summary.quiet_steps);
                self.console.event(&Event::planned(*changes, &summary.text));
            }
            Event::Planned { .. } => {
                self.quiet_steps.clear();
                self.console.event(event);
            }
            Event::StepDone { step, .. } if self.quiet_steps.contains(step) => {}
            _ => self.console.event(event),
        }
    }

    fn suspend(&mut self, suspended: bool) {
        self.console.suspend(suspended);
    }
}

impl Reporter {
    /// Prints JSON if `json` is set, progress bars on a terminal, and plain lines otherwise.
    pub fn new(json: bool, hosts: &[String]) -> Self {
        Self::with_detail(json, false, hosts)
    }

    /// With `verbose`, long plans and their steps are printed in full, as they always are in JSON and in the log.
    pub fn with_detail(json: bool, verbose: bool, hosts: &[String]) -> Self {
        let console: Box<dyn Sink> = if json {
            Box::new(json::Json::new())
        } else if std::io::stdout().is_terminal() && std::io::stderr().is_terminal() {
            Box::new(bars::Bars::new(hosts))
        } else {
            Box::new(plain::Plain::default())
        };
        let console: Box<dyn Sink> =
            if json || verbose { console } else { Box::new(Summarizing { console, quiet_steps: BTreeSet::new() }) };
        Self(Arc::new(Mutex::new(Sinks { console, log: None })))
    }

    /// Also appends all further events to a file.
    pub fn log_to(&self, path: &Path) -> io::Result<()> {
        self.sinks().log = Some(Box::new(json::Json::log(path)?));
        Ok(())
    }

    /// Suspends the output while the operator is prompted.
    pub fn suspend<T>(&self, prompt: impl FnOnce() -> T) -> T {
        let mut sinks = self.sinks();
        sinks.console.suspend(true);
        let answer = prompt();
        sinks.console.suspend(false);
        answer
    }

    /// Whether there are no `dangers`, or the operator accepts them at the prompt.
    pub(crate) fn confirms(&self, prompt: impl FnOnce(&[String]) -> bool, dangers: &[String]) -> bool {
        dangers.is_empty() || self.suspend(|| prompt(dangers))
    }

    /// Reports an event. A remark is printed only once.
    pub fn report(&self, event: &Event) {
        let mut sinks = self.sinks();
        let is_new =
            |text: &str| PRINTED_REMARKS.lock().unwrap_or_else(PoisonError::into_inner).insert(text.to_owned());
        if !matches!(event, Event::Remark { text } if !is_new(text)) {
            sinks.console.event(event);
        }
        if let Some(log) = &mut sinks.log {
            log.event(event);
        }
    }

    /// Runs `work`, and reports its start and, if it succeeds, its duration as a step of `host`.
    pub(crate) async fn timed_step<T, E>(
        &self,
        host: String,
        step: &str,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let step = self.start_step(host, step);
        let done = work.await?;
        step.done();
        Ok(done)
    }

    /// Reports the start of a step of `host`.
    pub(crate) fn start_step(&self, host: String, step: &str) -> RunningStep<'_> {
        self.report(&Event::StepStarted { host: host.clone(), step: step.to_owned() });
        RunningStep { reporter: self, host, step: step.to_owned(), started: Instant::now() }
    }

    /// A sink that panicked must not silence the rest of the run.
    fn sinks(&self) -> MutexGuard<'_, Sinks> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A step whose start has been reported.
pub(crate) struct RunningStep<'a> {
    reporter: &'a Reporter,
    host: String,
    step: String,
    started: Instant,
}

impl RunningStep<'_> {
    /// Reports its success and its duration.
    pub(crate) fn done(self) {
        let milliseconds = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.reporter.report(&Event::StepDone { host: self.host, step: self.step, milliseconds });
    }
}

#[cfg(test)]
impl Reporter {
    /// Prints nothing.
    pub(crate) fn silent() -> Self {
        struct Silent;
        impl Sink for Silent {
            fn event(&mut self, _event: &Event) {}
        }
        Self(Arc::new(Mutex::new(Sinks { console: Box::new(Silent), log: None })))
    }
}
