//! Commands that may be silent for a long time, such as a slow download: their timeout counts from their last progress.

use std::cell::Cell;
use std::time::{Duration, Instant};

use crate::ssh::{Output, Session, SshError};

/// How often a silent command is sampled before it times out.
const SAMPLES: u32 = 4;
/// Replaces the session's own timeout, which only knows about output.
const UNLIMITED: Duration = Duration::from_secs(365 * 24 * 3600);

/// Like [`Session::run_aloud`], but gives up only if the command's processes also do no I/O and use no CPU for `patience`.
pub(crate) async fn run(
    session: &Session,
    script: &str,
    input: &[u8],
    patience: Duration,
    hear: impl Fn(&str),
) -> Result<Output, SshError> {
    let marker = format!("PGHA_STEP={:016x}", rand::random::<u64>());
    let (script, sampler) = (format!("export {marker}; {script}"), sampler(&marker));
    let progressed = Cell::new(Instant::now());
    let hear = |line: &str| {
        progressed.set(Instant::now());
        hear(line);
    };
    let sample = async || session.run(&sampler, &[], patience).await.ok().map(|output| output.stdout);
    tokio::select! {
        output = session.run_aloud(&script, input, UNLIMITED, hear) => output,
        () = stalls(patience, &progressed, sample) => Err(SshError::Silent(patience)),
    }
}

/// Returns when the samples have been the same for `patience`. A failed sample is no progress.
async fn stalls(patience: Duration, progressed: &Cell<Instant>, sample: impl AsyncFn() -> Option<String>) {
    let mut last = None;
    while progressed.get().elapsed() < patience {
        tokio::time::sleep(patience / SAMPLES).await;
        let now = sample().await;
        if now.is_some() && now != last {
            progressed.set(Instant::now());
            last = now;
        }
    }
}

/// Prints the I/O counters and the CPU time of the processes that have inherited `marker`.
fn sampler(marker: &str) -> String {
    format!(
        "for file in $(grep -lsxzF {marker} /proc/[0-9]*/environ); do \
         cat \"${{file%/*}}/io\"; cut -d ' ' -f 1,14,15 \"${{file%/*}}/stat\"; done 2>/dev/null"
    )
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    /// Whether a silent command is given up within several times its patience.
    async fn is_given_up(name: &str, arguments: &[&str], within: Duration) -> bool {
        let value = format!("{name}{}", std::process::id());
        let mut child =
            Command::new(name).args(arguments).env("PGHA_STEP", &value).stdout(Stdio::null()).spawn().unwrap();
        let script = sampler(&format!("PGHA_STEP={value}"));
        let sample = async || String::from_utf8(Command::new("sh").args(["-c", &script]).output().ok()?.stdout).ok();
        let progressed = Cell::new(Instant::now());
        let stalled = tokio::time::timeout(within, stalls(Duration::from_secs(1), &progressed, sample)).await;
        child.kill().unwrap();
        child.wait().unwrap();
        stalled.is_ok()
    }

    #[tokio::test]
    async fn only_a_command_that_does_nothing_times_out() {
        assert!(is_given_up("sleep", &["60"], Duration::from_secs(30)).await);
        assert!(!is_given_up("sh", &["-c", "while sleep 0.1; do echo; done"], Duration::from_secs(3)).await);
    }
}
