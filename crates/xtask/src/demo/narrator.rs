//! Prints the demo's steps, their commands and output, and a table of their durations.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};

/// Counts the steps and their time.
pub(super) struct Narrator {
    started: Instant,
    steps: Vec<(String, Duration, bool)>,
}

/// Prints a command or a statement.
pub(super) fn show_command(text: &str) {
    println!("   > {}", text.replace('\n', "\n     "));
}

/// Prints its output.
pub(super) fn show_output(text: &str) {
    println!("     {}", text.trim_end().replace('\n', "\n     "));
}

impl Narrator {
    pub(super) fn new(started: Instant) -> Self {
        Self { started, steps: Vec::new() }
    }

    /// One step; a failed one names itself in the error.
    pub(super) fn step<T>(&mut self, title: &str, work: impl FnOnce() -> Result<T>) -> Result<T> {
        println!("\n{}. {}", self.steps.len() + 1, title);
        let started = Instant::now();
        let result = work();
        let took = started.elapsed();
        self.steps.push((title.to_owned(), took, result.is_ok()));
        println!("   {} {:.1} s", if result.is_ok() { "done in" } else { "failed after" }, took.as_secs_f64());
        result.with_context(|| format!("step {}, {title}", self.steps.len()))
    }

    /// Prints the duration of each step.
    pub(super) fn summary(&self) {
        println!("\n{:>3}  {:<58} {:>8}", "", "step", "seconds");
        for (number, (title, took, done)) in self.steps.iter().enumerate() {
            let mark = if *done { "" } else { "  FAILED" };
            println!("{:>3}  {title:<58} {:>8.1}{mark}", number + 1, took.as_secs_f64());
        }
        println!("{:>3}  {:<58} {:>8.1}", "", "total", self.started.elapsed().as_secs_f64());
    }
}
