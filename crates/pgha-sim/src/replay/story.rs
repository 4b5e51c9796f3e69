//! The output of a replay: lines in file order, or merged by time.

use std::fmt;
use std::io::{self, Write};

use jiff::Timestamp;

/// How the story is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Quiet,
    FileOrder,
    TimeOrder,
}

pub(super) struct Story<'a> {
    mode: Mode,
    out: &'a mut dyn Write,
    /// The sort key of the next line.
    time: Timestamp,
    /// Lines that wait for [`Self::finish`] to sort them.
    buffered: Vec<(Timestamp, String)>,
}

impl<'a> Story<'a> {
    pub(super) fn new(mode: Mode, out: &'a mut dyn Write) -> Self {
        Self { mode, out, time: Timestamp::MIN, buffered: Vec::new() }
    }

    /// The following lines belong to another run of an agent.
    pub(super) fn start_run(&mut self, started: Timestamp) {
        self.time = started;
    }

    /// The following lines belong to a turn at this time. A run keeps its order even if the wall clock was set back.
    pub(super) fn advance(&mut self, at: Timestamp) {
        self.time = self.time.max(at);
    }

    pub(super) fn line(&mut self, line: fmt::Arguments<'_>) -> io::Result<()> {
        match self.mode {
            Mode::Quiet => {}
            Mode::FileOrder => writeln!(self.out, "{line}")?,
            Mode::TimeOrder => self.buffered.push((self.time, line.to_string())),
        }
        Ok(())
    }

    /// Prints the buffered lines. The sort is stable, so marks stay next to their turn.
    pub(super) fn finish(mut self) -> io::Result<()> {
        self.buffered.sort_by_key(|(time, _)| *time);
        self.buffered.iter().try_for_each(|(_, line)| writeln!(self.out, "{line}"))
    }
}
