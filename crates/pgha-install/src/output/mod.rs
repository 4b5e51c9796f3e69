//! The readers of the event stream: bars on a terminal, plain lines elsewhere, JSON for programs.

mod bars;
pub mod event;
mod json;
mod plain;
mod reader;

use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use self::reader::Show;
use crate::output::event::Event;

/// Hands events to the reader of a run, and to its log; cheap to copy.
#[derive(Clone)]
pub struct Reporter(Arc<Mutex<Readers>>);

struct Readers {
    show: Box<dyn Show>,
    log: Option<Box<dyn Show>>,
}

impl Reporter {
    /// The reader that fits where standard output goes.
    pub fn new(json: bool, hosts: &[String]) -> Self {
        let show: Box<dyn Show> = if json {
            Box::new(json::Json::new())
        } else if std::io::stdout().is_terminal() && std::io::stderr().is_terminal() {
            Box::new(bars::Bars::new(hosts))
        } else {
            Box::new(plain::Plain::default())
        };
        Self(Arc::new(Mutex::new(Readers { show, log: None })))
    }

    /// Writes all events to a file from now on, too.
    pub fn log_to(&self, path: &Path) -> io::Result<()> {
        self.readers().log = Some(Box::new(json::Json::log(path)?));
        Ok(())
    }

    /// Keeps quiet while somebody is asked.
    pub fn hush<T>(&self, ask: impl FnOnce() -> T) -> T {
        let mut readers = self.readers();
        readers.show.hush(true);
        let answer = ask();
        readers.show.hush(false);
        answer
    }

    /// Passes an event on.
    pub fn say(&self, event: &Event) {
        let mut readers = self.readers();
        readers.show.event(event);
        if let Some(log) = &mut readers.log {
            log.event(event);
        }
    }

    /// A reader that panicked must not silence the rest of the run.
    fn readers(&self) -> MutexGuard<'_, Readers> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
