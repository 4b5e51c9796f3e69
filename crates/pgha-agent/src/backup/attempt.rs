//! One run of `pgbackrest backup`, which also expires old backups.

use std::process::Stdio;

use anyhow::{Context as _, bail};
use futures_util::future::try_join;
use pgha_core::pgbackrest::LogLine;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use super::report::{Progress, log};
use crate::archive::info::DETAILED_LOG;

/// What became of the expire after a complete backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Expire {
    Succeeded,
    Failed,
    /// `expire-auto` is off.
    Skipped,
}

/// Fails only if there is no new backup. Repeating one whose expire has failed would fill the repository, and push its history out
/// of the retention. `None` if another backup of the cluster is running.
pub(super) async fn run(mut command: Command, progress: &Progress) -> anyhow::Result<Option<Expire>> {
    command.args(DETAILED_LOG).arg("backup").stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().context("cannot run pgbackrest")?;
    let mut lines = BufReader::new(child.stdout.take().context("pgbackrest has no output")?).split(b'\n');
    let mut seen = Transcript::default();
    let follow = async {
        while let Some(line) = lines.next_segment().await? {
            seen.read(&String::from_utf8_lossy(&line), progress);
        }
        std::io::Result::Ok(())
    };
    let ((), output) = try_join(follow, child.wait_with_output()).await.context("cannot follow pgbackrest")?;
    // An invalid configuration is reported before the log options apply.
    for line in String::from_utf8_lossy(&output.stderr).lines() {
        seen.read(line, progress);
    }
    if output.status.success() {
        return Ok(Some(if seen.has_expired { Expire::Succeeded } else { Expire::Skipped }));
    }
    if seen.is_locked_out && !seen.is_complete {
        return Ok(None);
    }
    let error = seen.error.unwrap_or_else(|| format!("pgBackRest has ended with {}", output.status));
    if !seen.is_complete {
        bail!(error);
    }
    progress.write(format_args!("error old backups were not expired: {error}"));
    Ok(Some(Expire::Failed))
}

/// What the log has reported so far.
#[derive(Debug, Default)]
struct Transcript {
    percent: u64,
    is_complete: bool,
    has_expired: bool,
    is_locked_out: bool,
    /// The first one. A later one only counts the errors.
    error: Option<String>,
}

impl Transcript {
    /// Passes all but the details on to the journal.
    fn read(&mut self, line: &str, progress: &Progress) {
        let parsed = LogLine::parse(line);
        // A member's lock is only a warning, and the error that follows is that of a member that is down.
        self.is_locked_out |= line.contains("unable to acquire") && !line.contains("Permission denied");
        match parsed {
            LogLine::Copied(permille) if permille / 10 > self.percent => {
                self.percent = permille / 10;
                progress.write(format_args!("percent {}", self.percent));
            }
            LogLine::Label(label) => progress.write(format_args!("label {label}")),
            LogLine::BackedUp => self.is_complete = true,
            LogLine::Expired => self.has_expired = true,
            LogLine::Error(error) if self.error.is_none() => self.error = Some(error.to_owned()),
            LogLine::Continuation(cause) => {
                if let Some(error) = self.error.as_mut().filter(|error| error.ends_with(':')) {
                    error.extend([" ", cause]);
                }
            }
            _ => {}
        }
        if !matches!(parsed, LogLine::Copied(_) | LogLine::Detail) {
            log(line);
        }
    }
}
