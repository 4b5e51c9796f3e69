//! Runs PostgreSQL's command-line programs, and classifies their failures.

use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{ExitStatus, Stdio};

use nix::libc::{SIGHUP, SIGINT, SIGKILL, SIGTERM};
use pgha_core::diagnostics::failure::{self, Class, Failure};
use pgha_host::priority;
use tokio::process::Command;

use super::error::JobError;

/// The output of a successful run.
#[derive(Debug)]
pub(super) struct ProgramOutput {
    pub(super) stdout: String,
    pub(super) stderr: String,
}

/// A program that could not start, or failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum RunError {
    #[error("cannot run {program}: {source}")]
    Start { program: String, source: std::io::Error },
    #[error("{program} failed with {status}: {stderr}")]
    Status { program: String, status: ExitStatus, stderr: String },
}

impl RunError {
    /// The classified failure; `unknown` applies if the output shows no class.
    pub(super) fn failure(&self, unknown: Class) -> Failure {
        match self {
            Self::Start { .. } => Failure::new(Class::Environment, self.to_string()),
            Self::Status { program, status, stderr } if stderr.is_empty() || was_killed(*status) => {
                Failure::new(Class::Other, format!("{program} failed with {status}"))
            }
            Self::Status { stderr, .. } => failure::from_program_output(stderr, unknown),
        }
    }

    /// All that the program has printed.
    pub(super) fn printed(&self) -> &str {
        match self {
            Self::Start { .. } => "",
            Self::Status { stderr, .. } => stderr,
        }
    }
}

/// Whether it was killed by a signal from outside, in which case its output is not the cause.
fn was_killed(status: ExitStatus) -> bool {
    matches!(status.signal(), Some(SIGHUP | SIGINT | SIGKILL | SIGTERM))
}

impl From<RunError> for JobError {
    fn from(error: RunError) -> Self {
        error.failure(Class::Other).into()
    }
}

/// Runs a program. It is killed if the job is canceled.
pub(super) async fn run(program: &Path, args: &[&str]) -> Result<ProgramOutput, RunError> {
    run_with(program, args, &[]).await
}

/// The same with more environment variables.
pub(super) async fn run_with(
    program: &Path,
    args: &[&str],
    variables: &[(String, String)],
) -> Result<ProgramOutput, RunError> {
    let name = program.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let not_run = |source| RunError::Start { program: name.clone(), source };
    let child = Command::new(program)
        .args(args)
        .envs(variables.iter().cloned())
        .env("LC_MESSAGES", "C")
        .env("LC_ALL", "C")
        // Newer versions print errors on standard output. The variable also reaches the pgBackRest that `pg_rewind` runs.
        .env("PGBACKREST_LOG_LEVEL_STDERR", "warn")
        .current_dir("/")
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(not_run)?;
    if let Some(id) = child.id() {
        priority::reset(id);
    }
    let output = child.wait_with_output().await.map_err(not_run)?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
    if output.status.success() {
        Ok(ProgramOutput { stdout, stderr })
    } else {
        Err(RunError::Status { program: name, status: output.status, stderr })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the kernel's want of memory would cost a copy of everything.
    #[tokio::test]
    async fn a_program_that_was_killed_has_not_said_why() {
        let class = async |then: &str| {
            let script = format!("echo 'pg_rewind: connected to server' >&2; {then}");
            run(Path::new("/bin/sh"), &["-c", &script]).await.unwrap_err().failure(Class::Data).class
        };
        assert_eq!(class("kill -KILL $$").await, Class::Other);
        assert_eq!(class("exit 1").await, Class::Data);
    }
}
