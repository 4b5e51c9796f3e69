//! The HA loop's handle on the journal: passes entries to the journal thread without ever waiting for it.

use std::convert::Infallible;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, channel, sync_channel};
use std::time::Duration;

use jiff::Timestamp;
use pgha_core::config::Config;
use pgha_core::decide::Memory;
use pgha_host::threads;
use pgha_member::journal::{Course, Head, Step, Turn};
use pgha_member::member::{self, Member};

use super::writer::Writer;

/// The capacity of the queue; further entries are lost.
const WAITING: usize = 128;

/// How long the exiting agent waits for the last entries to be written.
const LAST_LINES: Duration = Duration::from_millis(200);

/// The sending side of the journal's queue.
#[derive(Debug)]
pub(crate) struct Journal {
    number: u64,
    lost: u64,
    started: Timestamp,
    /// A header with new settings that is not queued yet.
    head: Option<Head>,
    pub(super) thread: Option<Thread>,
}

#[derive(Debug)]
pub(super) struct Thread {
    pub(super) entries: SyncSender<Entry>,
    /// Closed when the last line is written.
    pub(super) ended: Receiver<Infallible>,
}

/// An entry in the queue.
#[derive(Debug)]
pub(super) enum Entry {
    Turn(Box<Turn>),
    Course(Course),
    /// The member uses the settings in this header from now on.
    Head(Box<Head>),
}

impl Journal {
    /// Nothing is written yet.
    pub(super) fn new() -> Self {
        Self { number: 0, lost: 0, started: Timestamp::now(), head: None, thread: None }
    }

    /// Starts the journal thread if the journal is enabled. A failure is logged and does not stop the agent.
    pub(crate) fn open(config: &Config, member: &Member) -> Self {
        let mut journal = Self::new();
        if config.journal.enabled {
            let mut writer = Writer::new(&config.state_dir, config.journal, journal.head(member));
            let (entries, inbox) = sync_channel(WAITING);
            let (end, ended) = channel();
            let spawned = threads::spawn("journal", move || {
                let _end = end;
                for entry in inbox {
                    match entry {
                        Entry::Turn(turn) => writer.take(*turn),
                        Entry::Course(course) => writer.follow(&course),
                        Entry::Head(head) => writer.switch_settings(*head),
                    }
                }
            });
            match spawned {
                Ok(()) => journal.thread = Some(Thread { entries, ended }),
                Err(error) => tracing::warn!(%error, "cannot start the journal thread; the journal is disabled"),
            }
        }
        journal
    }

    fn head(&self, member: &Member) -> Head {
        Head::new(Timestamp::now(), self.started, member.settings().clone(), member.first_settings().clone())
    }

    /// Records that the member's settings have changed.
    pub(crate) fn switch_settings(&mut self, member: &Member) {
        self.head = Some(self.head(member));
    }

    /// Queues a decision before its actions run. `memory` is the state before the decision.
    pub(crate) fn decided(&mut self, memory: &Memory, turn: &member::Turn) {
        self.number += 1;
        let Some(thread) = &self.thread else { return };
        // Without its header, the decision would be replayed with the wrong settings.
        let head = self.head.take().map(Box::new);
        let told = head.map_or(Ok(()), |head| thread.entries.try_send(Entry::Head(head)));
        if let Err(TrySendError::Full(Entry::Head(head)) | TrySendError::Disconnected(Entry::Head(head))) = told {
            self.head = Some(*head);
            self.lost += 1;
            return;
        }
        let mut turn = Turn::new(self.number, Timestamp::now(), memory.clone(), turn);
        turn.lost = self.lost;
        match thread.entries.try_send(Entry::Turn(Box::new(turn))) {
            Ok(()) => self.lost = 0,
            Err(_) => self.lost += 1,
        }
    }

    /// Queues the effects of the last iteration. Without them, a replay can repeat only the decision.
    pub(crate) fn over(&self, steps: Vec<Step>) {
        if let Some(thread) = &self.thread {
            let _ = thread.entries.try_send(Entry::Course(Course { number: self.number, steps }));
        }
    }
}

impl Drop for Journal {
    fn drop(&mut self) {
        if let Some(Thread { entries, ended }) = self.thread.take() {
            drop(entries);
            // A hung disk must not delay the exit.
            let _ = ended.recv_timeout(LAST_LINES);
        }
    }
}
