//! Runs the stages of a test run, and reports the duration and the result of each.

use std::{
    fs::{self, File},
    io::Write as _,
    panic,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::{Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};

use crate::provenance::Provenance;

/// In the build directory.
pub(super) const REPORT: &str = "test/report.md";

/// The stages that have run.
pub(super) struct Stages {
    started: Instant,
    rows: Mutex<Vec<Row>>,
    /// Only appended to, so that it keeps a failure after a later pass, and what an interrupted run has done.
    report: File,
    pub(super) path: PathBuf,
}

struct Row {
    name: String,
    took: Duration,
    error: Option<anyhow::Error>,
}

impl Stages {
    /// Adds this run to the report.
    pub(super) fn new(target: &Path) -> Result<Self> {
        let (run, path) = (Provenance::current()?, target.join(REPORT));
        let open = || {
            fs::create_dir_all(target.join("test"))?;
            let mut report = File::options().create(true).append(true).open(&path)?;
            writeln!(report, "\n## Run\n\n{run}\n\n| Stage | Seconds | Result |\n|---|---:|---|").map(|()| report)
        };
        let report = open().with_context(|| format!("writing {}", path.display()))?;
        Ok(Self { started: Instant::now(), rows: Mutex::default(), report, path })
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
        let result = row.error.as_ref().map_or_else(|| "ok".to_owned(), |error| format!("FAILED: {error:#}"));
        self.append(name, row.took, &result);
        self.rows.lock().unwrap_or_else(PoisonError::into_inner).push(row);
        value
    }

    /// Records the sum of the stages that `work` runs, without cached builds. Returns whether all have passed.
    pub(super) fn group(&self, name: &str, work: impl FnOnce()) -> bool {
        let first = self.rows.lock().unwrap_or_else(PoisonError::into_inner).len();
        work();
        let rows = self.rows.lock().unwrap_or_else(PoisonError::into_inner);
        let has_passed = rows[first..].iter().all(|row| row.error.is_none());
        let took = rows[first..].iter().filter(|row| !row.name.starts_with("build ")).map(|row| row.took).sum();
        self.append(&format!("group {name}"), took, if has_passed { "ok" } else { "FAILED" });
        has_passed
    }

    fn append(&self, name: &str, took: Duration, result: &str) {
        let line = format!("| {name} | {} | {} |\n", took.as_secs(), result.replace(['\n', '|'], " "));
        if let Err(error) = (&self.report).write_all(line.as_bytes()) {
            eprintln!("cannot add {name} to the report: {error}");
        }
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

/// Runs both at once, `background` in a thread of its own.
pub(super) fn beside<B: Send, T>(
    background: impl FnOnce() -> Option<B> + Send,
    main: impl FnOnce() -> Option<T>,
) -> Option<(B, T)> {
    thread::scope(|scope| {
        let background = scope.spawn(background);
        let value = main();
        background.join().unwrap_or_else(|panic| panic::resume_unwind(panic)).zip(value)
    })
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[test]
    fn a_failed_stage_stops_and_fails_the_run_and_stays_in_the_report() {
        let target = tempfile::tempdir().unwrap();
        let stages = Stages::new(target.path()).unwrap();
        let run = || {
            beside(|| stages.run::<()>("broken", || Err(anyhow!("no"))), || stages.run("sound", || Ok(())))?;
            stages.run("later", || Ok(()))
        };
        assert_eq!(run(), None);
        assert!(stages.rows.lock().unwrap().iter().all(|row| row.name != "later"));
        assert_eq!(stages.finish(), ExitCode::FAILURE);
        Stages::new(target.path()).unwrap().run("broken", || Ok(()));
        let report = fs::read_to_string(target.path().join("test/report.md")).unwrap();
        assert!(
            report.contains("| broken | 0 | FAILED: no |") && report.ends_with("| broken | 0 | ok |\n"),
            "{report}"
        );
    }

    #[test]
    fn a_group_fails_only_with_a_stage_of_its_own() {
        let target = tempfile::tempdir().unwrap();
        let stages = Stages::new(target.path()).unwrap();
        assert!(!stages.group("first", || _ = stages.run::<()>("broken", || Err(anyhow!("no")))));
        assert!(stages.group("second", || _ = stages.run("sound", || Ok(()))));
        let summary = crate::test::times::summary(&fs::read_to_string(&stages.path).unwrap(), &["second".to_owned()]);
        assert!(summary.ends_with("1 of 1 groups passed") && !summary.contains("not run"), "{summary}");
    }
}
