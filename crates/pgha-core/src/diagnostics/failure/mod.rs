//! How a slow action failed: in the words of the program that failed, and of which kind that is.
//!
//! The kind decides what comes next. A source that is away comes back. Data that is damaged, or has diverged, is rewound or
//! copied. What is wrong with the host itself, such as a missing directory, is wrong for a fresh copy, too: there the same
//! action is tried again until somebody has put it right.

mod class;
mod message;
mod records;

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

pub use class::{Class, of_words};
pub use message::{Complaint, of_archive_command, of_program, of_walreceiver};
pub use records::{of_csv, of_json};

/// Why a slow action failed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Failure {
    /// Of which kind.
    pub class: Class,
    /// In the words of what failed.
    pub why: String,
}

impl Failure {
    /// One of a known kind.
    pub fn new(class: Class, why: impl Into<String>) -> Self {
        Self { class, why: why.into() }
    }
}

/// The reason of an end of which the log has nothing.
pub const SILENT: &str = "it exited without logging an error";

/// How a Postgres has ended, by its log of this start (`None` where nobody can read that); `None` where somebody has told it
/// to. `recovers`: it was seen in recovery, and by then has its settings, its memory and its port: what it ends of is in its
/// data unless it says otherwise. One whose words nobody can read may have said otherwise.
pub fn of_end(log: Option<&str>, recovers: bool) -> Option<Failure> {
    let unknown = if recovers { Class::Data } else { Class::Other };
    let Some(log) = log else { return Some(Failure::new(Class::Other, "")) };
    let Some(why) = message::of_server(log) else {
        return (!message::was_told_to_end(log))
            .then(|| killed(log).unwrap_or_else(|| Failure::new(Class::Other, SILENT)));
    };
    // A backend that crashes takes the others with it, and its data is none the worse.
    let own = why.starts_with("FATAL: ") || why.starts_with("PANIC: ");
    let class = of_words(&why).unwrap_or(if own { unknown } else { Class::Other });
    Some(Failure { class, why })
}

/// What systemd says of the end of a postmaster that could say nothing itself (`service_sigchld_event`, service.c, and
/// `unit_check_oom`, unit.c, of systemd 252).
fn killed(log: &str) -> Option<Failure> {
    let said = |sign: &str| log.lines().rev().find(|line| line.contains(sign)).map(str::trim);
    let by_kernel = said("killed by the OOM killer").map(|line| Failure::new(Class::Environment, line));
    by_kernel.or_else(|| said(": Main process exited, ").map(|line| Failure::new(Class::Other, line)))
}

/// How a program that works on data at rest has failed, by what it has printed; `unknown` where that does not tell.
pub fn of_run(stderr: &str, unknown: Class) -> Failure {
    let why = of_program(stderr);
    let class = of_words(&why).or_else(|| of_words(stderr)).unwrap_or(unknown);
    Failure { class, why }
}
