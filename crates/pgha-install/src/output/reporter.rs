//! Sends each event to the terminal or pipe, and to the log file.

use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::event::Event;
use super::sink::Sink;
use super::{bars, json, plain};

/// The destination of a run's events. Clones share it.
#[derive(Clone)]
pub struct Reporter(Arc<Mutex<Sinks>>);

struct Sinks {
    console: Box<dyn Sink>,
    log: Option<Box<dyn Sink>>,
}

impl Reporter {
    /// Prints JSON if `json` is set, progress bars on a terminal, and plain lines otherwise.
    pub fn new(json: bool, hosts: &[String]) -> Self {
        let console: Box<dyn Sink> = if json {
            Box::new(json::Json::new())
        } else if std::io::stdout().is_terminal() && std::io::stderr().is_terminal() {
            Box::new(bars::Bars::new(hosts))
        } else {
            Box::new(plain::Plain::default())
        };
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

    /// Reports an event.
    pub fn report(&self, event: &Event) {
        let mut sinks = self.sinks();
        sinks.console.event(event);
        if let Some(log) = &mut sinks.log {
            log.event(event);
        }
    }

    /// A sink that panicked must not silence the rest of the run.
    fn sinks(&self) -> MutexGuard<'_, Sinks> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
