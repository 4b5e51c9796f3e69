//! Runs the stages of a test run, and prints how long each took.

use std::{
    panic,
    process::ExitCode,
    sync::{Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};

use anyhow::Result;

/// The stages that have run.
pub(super) struct Stages {
    started: Instant,
    rows: Mutex<Vec<Row>>,
}

struct Row {
    name: String,
    took: Duration,
    error: Option<anyhow::Error>,
}

impl Stages {
    pub(super) fn new() -> Self {
        Self { started: Instant::now(), rows: Mutex::default() }
    }

    /// Runs a stage; `None` if it has failed, so that `?` stops the run.
    pub(super) fn run<T>(&self, name: &str, work: impl FnOnce() -> Result<T>) -> Option<T> {
        eprintln!("\n── {name}");
        let started = Instant::now();
        let (value, error) = match work() {
            Ok(value) => (Some(value), None),
            Err(error) => {
                eprintln!("{name}: {error:#}");
                (None, Some(error))
            }
        };
        let row = Row { name: name.to_owned(), took: started.elapsed(), error };
        self.rows.lock().unwrap_or_else(PoisonError::into_inner).push(row);
        value
    }

    /// Prints the table and repeats the errors, which the output of later stages would hide.
    pub(super) fn finish(self) -> ExitCode {
        let rows = self.rows.into_inner().unwrap_or_else(PoisonError::into_inner);
        println!("\n{:<26} {:>8}  result", "stage", "seconds");
        for Row { name, took, error } in &rows {
            println!("{name:<26} {:>8.1}  {}", took.as_secs_f64(), if error.is_none() { "ok" } else { "FAILED" });
        }
        println!("{:<26} {:>8.1}", "elapsed", self.started.elapsed().as_secs_f64());
        let mut code = ExitCode::SUCCESS;
        for Row { name, error, .. } in &rows {
            if let Some(error) = error {
                println!("\n{name}: {error:#}");
                code = ExitCode::FAILURE;
            }
        }
        code
    }
}

/// Runs both at once. Work beside the tests of a cluster needs `SCHED_IDLE`: leases would expire while the members wait
/// for a CPU.
pub(super) fn beside<T>(background: impl FnOnce() -> Option<()> + Send, main: impl FnOnce() -> Option<T>) -> Option<T> {
    thread::scope(|scope| {
        let background = scope.spawn(background);
        let value = main();
        background.join().unwrap_or_else(|panic| panic::resume_unwind(panic)).and(value)
    })
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[test]
    fn a_failed_stage_stops_and_fails_the_run() {
        let stages = Stages::new();
        let run = || {
            beside(|| stages.run("broken", || Err(anyhow!("no"))), || stages.run("sound", || Ok(())))?;
            stages.run("later", || Ok(()))
        };
        assert_eq!(run(), None);
        assert!(stages.rows.lock().unwrap().iter().all(|row| row.name != "later"));
        assert_eq!(stages.finish(), ExitCode::FAILURE);
    }
}
