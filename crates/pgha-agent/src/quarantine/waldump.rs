//! Reads one directory of the quarantine with `pg_waldump`.

use std::path::Path;
use std::process::Stdio;

use anyhow::Context as _;
use pgha_core::postgres::waldump::CommitSummary;
use pgha_core::types::lsn::Segment;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::divergence::DivergencePoint;
use super::layout::wal_of;
use super::timelines::written_segments;

/// How `pg_waldump` reports an invalid record. As in recovery, the first one is the end of the WAL.
const INVALID_RECORD: [&str; 2] = ["could not find a valid record", "error in WAL record at"];

/// The transactions from the fork point to the end of the WAL. It fails unless `pg_waldump` has reached that end.
pub(super) async fn summarize(program: &Path, dir: &Path, fork: DivergencePoint) -> anyhow::Result<CommitSummary> {
    let mut summary = CommitSummary::default();
    let Some(last) = last_segment(dir, fork)? else { return Ok(summary) };
    // At low priority, because PostgreSQL is starting at the same time. The value is relative to the agent's.
    let mut child = tokio::process::Command::new("nice")
        .args(["-n", "39"])
        .arg(program)
        .arg(format!("--path={}", dir.display()))
        .arg(format!("--start={}", fork.at))
        .args(["--rmgr=Transaction", "--rmgr=Heap", "--rmgr=Heap2"])
        // Without file names, it reads the segment size from any file, and fails if that is a preallocated one.
        .args([fork.segment(), last].map(|segment| segment.to_string()))
        .env("LC_ALL", "C")
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .context("cannot run pg_waldump")?;
    let mut lines = BufReader::new(child.stdout.take().context("pg_waldump has no output")?).split(b'\n');
    while let Some(line) = lines.next_segment().await? {
        summary.line(&String::from_utf8_lossy(&line));
    }
    let output = child.wait_with_output().await?;
    let error = String::from_utf8_lossy(&output.stderr);
    let is_at_end = INVALID_RECORD.iter().any(|words| error.contains(words));
    anyhow::ensure!(output.status.success() || is_at_end, "pg_waldump failed ({}): {}", output.status, error.trim());
    Ok(summary)
}

/// The last segment to read. `None` if the WAL ends before the segment of the fork point, as after a WAL switch.
fn last_segment(dir: &Path, fork: DivergencePoint) -> anyhow::Result<Option<Segment>> {
    anyhow::ensure!(!wal_of(dir).is_empty(), "the directory has no WAL");
    let written = written_segments(dir, fork.size).context("cannot read the segments")?;
    Ok(written.into_keys().rfind(|segment| segment.timeline == fork.timeline && *segment >= fork.segment()))
}
