//! Why a command failed, and the exit code that says so.

use std::fmt;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use pgha_client::ClientError;

/// An agent that gave no usable answer.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Unanswered(pub(crate) String);

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The command line or a configuration file is wrong.
    #[error("{0}")]
    Usage(String),
    /// A configuration file cannot be used.
    #[error("{}: {problem}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// What is wrong, and what to do.
        problem: String,
    },
    /// No agent responded.
    #[error("no agent responded:{}", list(.0))]
    NoAnswer(Vec<Unanswered>),
    /// An agent refused, or did not answer.
    #[error(transparent)]
    Agent(#[from] ClientError),
    /// The cluster is not in a state in which the command makes sense.
    #[error("{0}")]
    Refused(String),
    /// A command of several steps ended before the last.
    #[error("stopped: {0}")]
    Stopped(String),
    /// The person at the keyboard said no.
    #[error("nothing was changed")]
    Declined,
    /// The terminal or the system.
    #[error("{0}")]
    System(#[from] io::Error),
}

impl Failure {
    /// Says why on standard error; gives 2 for mistakes in usage, 1 for everything else.
    pub(crate) fn report(&self) -> ExitCode {
        let reader_left = matches!(self, Self::System(error) if error.kind() == io::ErrorKind::BrokenPipe);
        if !reader_left {
            // With nowhere to say it, the exit code alone must do.
            let _ = writeln!(io::stderr(), "pghactl: {self}");
        }
        match self {
            Self::Usage(_) | Self::File { .. } => ExitCode::from(2),
            _ => ExitCode::FAILURE,
        }
    }
}

/// A user without credentials reaches every agent through the local one, so all can fail with the same error.
fn list(unanswered: &[Unanswered]) -> String {
    let mut distinct: Vec<&Unanswered> = unanswered.iter().collect();
    distinct.dedup();
    distinct.iter().fold(String::new(), |text, agent| format!("{text}\n  {agent}"))
}

impl fmt::Display for Unanswered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_error_is_listed_once() {
        let all = ["a: refused", "a: refused", "b: refused"].map(|text| Unanswered(text.to_owned()));
        assert_eq!(Failure::NoAnswer(all.into()).to_string(), "no agent responded:\n  a: refused\n  b: refused");
    }
}
