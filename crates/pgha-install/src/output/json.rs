//! One JSON object per line: on standard output for programs, and in the log of every run.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

use jiff::Timestamp;
use serde::Serialize;

use super::reader::Show;
use crate::output::event::Event;
use crate::roles::Phase;

/// A log that is longer than this (bytes) is put aside, and a new one begins.
const LONG: u64 = 8 << 20;

/// Where the lines go.
pub(super) struct Json<W>(W);

#[derive(Serialize)]
struct Line<'a> {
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
    /// Goes on with the log at `path`, which only its owner may read.
    pub(super) fn log(path: &Path) -> io::Result<Self> {
        use std::os::unix::fs::OpenOptionsExt as _;

        if std::fs::metadata(path).is_ok_and(|file| file.len() > LONG) {
            std::fs::rename(path, path.with_extension("log.old"))?;
        }
        OpenOptions::new().append(true).create(true).mode(0o600).open(path).map(Self)
    }
}

impl<W: Write + Send> Show for Json<W> {
    fn event(&mut self, event: &Event) {
        if let Ok(line) = serde_json::to_string(&Line { time: Timestamp::now(), event }) {
            // Nobody reads any more, or the disk is full: the run goes on all the same.
            let _closed = writeln!(self.0, "{line}");
        }
        if let Event::StageStarted { stage } = event
            && let Some(phase) = Phase::ALL.into_iter().map(Phase::title).find(|title| title == stage)
        {
            self.event(&Event::PhaseStarted { phase });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phases_are_also_reported_as_phase_started() {
        let events = |stage: &str| -> Vec<serde_json::Value> {
            let mut json = Json(Vec::new());
            json.event(&Event::StageStarted { stage: stage.to_owned() });
            String::from_utf8(json.0).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
        };
        // The values of the first release.
        for phase in ["packages and files", "ZooKeeper", "services", "agents", "archive and databases"] {
            let events = events(phase);
            assert_eq!(events.len(), 2, "{events:?}");
            assert_eq!((&events[0]["event"], &events[0]["stage"]), (&"stage_started".into(), &phase.into()));
            assert_eq!((&events[1]["event"], &events[1]["phase"]), (&"phase_started".into(), &phase.into()));
        }
        assert_eq!(events("passwords").len(), 1);
    }

    #[test]
    fn a_log_goes_on_until_it_is_long() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("lab.log");
        let say = |text: &str| Json::log(&path).unwrap().event(&Event::Remark { text: text.to_owned() });
        say("one");
        say("two");
        let lines = std::fs::read_to_string(&path).unwrap();
        let events: Vec<serde_json::Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!((events.len(), &events[1]["event"], &events[1]["text"]), (2, &"remark".into(), &"two".into()));
        File::options().write(true).open(&path).unwrap().set_len(LONG + 1).unwrap();
        say("three");
        assert!(std::fs::metadata(&path).unwrap().len() < 100 && path.with_extension("log.old").exists());
    }
}
