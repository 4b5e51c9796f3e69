//! Writes events as JSON Lines: to standard output with `--json`, and to the log file of every run.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

use jiff::Timestamp;
use serde::Serialize;

use super::event::Event;
use super::sink::Sink;

/// A log with more bytes is rotated.
const MAX_LOG_SIZE: u64 = 8 << 20;

/// Writes one line per event to `W`.
pub(super) struct Json<W>(W);

#[derive(Serialize, schemars::JsonSchema)]
pub(crate) struct Line<'a> {
    time: Timestamp,
    #[serde(flatten)]
    event: &'a Event,
}

impl Json<io::Stdout> {
    pub(super) fn new() -> Self {
        Self(io::stdout())
    }
}

impl Json<File> {
    /// Opens the log at `path` for appending. Only its owner can read it.
    pub(super) fn log(path: &Path) -> io::Result<Self> {
        use std::os::unix::fs::OpenOptionsExt as _;

        if std::fs::metadata(path).is_ok_and(|file| file.len() > MAX_LOG_SIZE) {
            std::fs::rename(path, path.with_extension("log.old"))?;
        }
        OpenOptions::new().append(true).create(true).mode(0o600).open(path).map(Self)
    }
}

impl<W: Write + Send> Sink for Json<W> {
    fn event(&mut self, event: &Event) {
        if let Ok(line) = serde_json::to_string(&Line { time: Timestamp::now(), event }) {
            // A closed output or a full disk must not stop the run.
            let _closed = writeln!(self.0, "{line}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_is_appended_to_and_rotated() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("lab.log");
        let log = |text: &str| Json::log(&path).unwrap().event(&Event::Remark { text: text.to_owned() });
        log("one");
        log("two");
        let lines = std::fs::read_to_string(&path).unwrap();
        let events: Vec<serde_json::Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!((events.len(), &events[1]["event"], &events[1]["text"]), (2, &"remark".into(), &"two".into()));
        File::options().write(true).open(&path).unwrap().set_len(MAX_LOG_SIZE + 1).unwrap();
        log("three");
        assert!(std::fs::metadata(&path).unwrap().len() < 100 && path.with_extension("log.old").exists());
    }
}
