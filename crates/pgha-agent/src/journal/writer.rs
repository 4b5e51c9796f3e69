//! Writes the journal files on the journal thread, and rotates them.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use pgha_core::config;
use pgha_core::types::time::{Instant, Millis};
use pgha_member::journal::{Course, Head, Turn};

/// Delay before a failed write is retried.
const RETRY: Millis = Millis::from_secs(60);

/// The state of the journal thread.
#[derive(Debug)]
pub(super) struct Writer {
    dir: PathBuf,
    limits: config::Journal,
    head: Head,
    file: Option<Open>,
    last: Option<Turn>,
    lost: u64,
    /// When to retry after a failure, on the clock of the observations.
    retry_at: Option<Instant>,
}

/// The file that is written.
#[derive(Debug)]
struct Open {
    number: u64,
    file: File,
    length: u64,
}

impl Writer {
    pub(super) fn new(state_dir: &Path, limits: config::Journal, head: Head) -> Self {
        Self { dir: state_dir.join("journal"), limits, head, file: None, last: None, lost: 0, retry_at: None }
    }

    /// Writes this header before the next iteration.
    pub(super) fn switch_settings(&mut self, head: Head) {
        self.head = head;
        (self.file, self.last) = (None, None);
    }

    pub(super) fn take(&mut self, mut turn: Turn) {
        self.lost += turn.lost;
        if self.last.as_ref().is_some_and(|last| !turn.is_news_after(last)) {
            return;
        }
        let now = turn.observation.now;
        if self.retry_at.is_some_and(|at| now < at) {
            self.lost += 1;
            return;
        }
        turn.lost = self.lost;
        match self.write(turn.at, &turn.render()) {
            Ok(()) => {
                if self.retry_at.take().is_some() {
                    tracing::info!(dir = %self.dir.display(), lost = self.lost, "resumed writing the journal");
                }
                self.lost = 0;
                self.last = Some(turn);
            }
            Err(error) => {
                if self.retry_at.replace(now + RETRY).is_none() {
                    tracing::warn!(dir = %self.dir.display(), %error, "cannot write the journal; retrying every minute");
                }
                self.lost += 1;
            }
        }
    }

    /// Writes the effects of an iteration, but only directly after its decision.
    pub(super) fn follow(&mut self, course: &Course) {
        let Some(turn) = self.last.as_ref().filter(|turn| turn.number == course.number) else { return };
        if self.write(turn.at, &course.render()).is_err() {
            // The next iteration is then written in any case, and logs the error.
            self.last = None;
        }
    }

    /// Writes a line; an error leaves no file open.
    fn write(&mut self, at: Timestamp, line: &[u8]) -> io::Result<()> {
        let headed = || [&Head { at, ..self.head.clone() }.render(), line].concat();
        let (file, text) = match self.file.take() {
            Some(file) => (Some(file), line.to_owned()),
            None => (self.newest()?, headed()),
        };
        let (mut file, text) = match file {
            Some(file) if file.length.saturating_add(text.len() as u64) <= self.limits.max_file_bytes => (file, text),
            Some(file) => (self.begin(file.number + 1)?, headed()),
            None => (self.begin(1)?, text),
        };
        file.append(&text)?;
        self.file = Some(file);
        Ok(())
    }

    /// Opens the newest file for appending. An agent in a crash loop must not rotate the start of that loop out of the
    /// journal.
    fn newest(&self) -> io::Result<Option<Open>> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)?;
        let Some(number) = self.numbers()?.pop() else { return Ok(None) };
        let file = OpenOptions::new().read(true).append(true).open(self.path(number))?;
        let length = file.metadata()?.len();
        let mut end = *b"\n";
        if let Some(before) = length.checked_sub(1) {
            file.read_exact_at(&mut end, before)?;
        }
        // Nothing is added to a torn line.
        let length = if end == *b"\n" { length } else { u64::MAX };
        Ok(Some(Open { number, file, length }))
    }

    fn begin(&self, number: u64) -> io::Result<Open> {
        let numbers = self.numbers()?;
        let kept = self.limits.files.saturating_sub(1) as usize;
        for old in numbers.iter().rev().skip(kept) {
            std::fs::remove_file(self.path(*old))?;
        }
        let file = OpenOptions::new().append(true).create_new(true).mode(0o600).open(self.path(number))?;
        Ok(Open { number, file, length: 0 })
    }

    fn path(&self, number: u64) -> PathBuf {
        self.dir.join(format!("{number:08}.jsonl"))
    }

    /// The numbers of the journal files, in ascending order. Other files are ignored.
    fn numbers(&self) -> io::Result<Vec<u64>> {
        let mut numbers = Vec::new();
        for entry in std::fs::read_dir(&self.dir)? {
            let path = entry?.path();
            let number = path.file_stem().and_then(|stem| stem.to_str()?.parse::<u32>().ok()).map(u64::from);
            numbers.extend(number.filter(|number| self.path(*number) == path));
        }
        numbers.sort_unstable();
        Ok(numbers)
    }
}

impl Open {
    fn append(&mut self, text: &[u8]) -> io::Result<()> {
        if let Err(error) = self.file.write_all(text) {
            // A full disk can leave half a line. If the truncation fails too, the next attempt starts a new file.
            let _ = self.file.set_len(self.length);
            return Err(error);
        }
        self.length += text.len() as u64;
        Ok(())
    }
}
