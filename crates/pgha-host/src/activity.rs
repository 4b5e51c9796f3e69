//! Whether processes of PostgreSQL make progress, judged by the kernel's I/O counters (`proc(5)`). This also works while it
//! accepts no connections.

use std::collections::BTreeMap;

/// One page. An idle process reads a few bytes for each signal.
const MIN_BYTES: u64 = 8192;

/// The last sample of each process, by its ID.
#[derive(Debug, Default)]
pub struct Activity(BTreeMap<i32, Sample>);

#[derive(Debug, Clone, Copy, Default)]
struct Sample {
    /// Read and written.
    bytes: u64,
    /// The number of its context switches, if it is waiting for the disk.
    disk_wait: Option<u64>,
}

impl Activity {
    /// Whether any of these processes has done I/O since the last call.
    pub fn has_advanced(&mut self, pids: impl IntoIterator<Item = i32>) -> bool {
        let samples = pids.into_iter().map(|pid| (pid, Sample::of(pid))).collect();
        let before = std::mem::replace(&mut self.0, samples);
        self.0.iter().any(|(pid, sample)| before.get(pid).is_some_and(|before| sample.follows(*before)))
    }
}

impl Sample {
    fn of(pid: i32) -> Self {
        let read = |file: &str| std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
        let (io, status) = (read("io"), read("status"));
        let number = |text: &str, name: &str| field(text, name)?.parse::<u64>().ok();
        let waits = field(&status, "State:").is_some_and(|state| state.starts_with('D'));
        Self {
            bytes: ["rchar:", "wchar:"].iter().filter_map(|name| number(&io, name)).sum(),
            disk_wait: number(&status, "voluntary_ctxt_switches:").filter(|_| waits),
        }
    }

    /// `fsync` moves no bytes. A process that syncs file after file is in another wait each time; on a hung disk it is not.
    fn follows(self, before: Self) -> bool {
        self.bytes.saturating_sub(before.bytes) >= MIN_BYTES
            || self.disk_wait.is_some() && self.disk_wait != before.disk_wait
    }
}

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(name)).map(str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_and_a_hung_disk_are_no_progress() {
        let sample = |bytes, disk_wait| Sample { bytes, disk_wait };
        assert!(sample(8192, None).follows(sample(0, None)));
        assert!(sample(0, Some(8)).follows(sample(0, Some(7))));
        assert!(!sample(128, None).follows(sample(0, None)));
        assert!(!sample(0, Some(7)).follows(sample(0, Some(7))));
    }
}
