//! The field journal: what was observed, decided and done, written by a thread of its own that the loop never waits for.
//!
//! The format, and what is worth a line, is in [`pgha_member::journal`]. Files have growing numbers; the newest is written,
//! and the oldest are removed. Nothing is synced: a power cut may take the last seconds, a killed agent loses nothing.

use std::convert::Infallible;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, channel, sync_channel};
use std::time::Duration;

use jiff::Timestamp;
use pgha_core::config::{self, Config};
use pgha_core::decide::Memory;
use pgha_core::types::time::{Instant, Millis};
use pgha_member::journal::{Course, Head, Step, Turn};
use pgha_member::member::{self, Member};

/// Turns that wait for the disk; more are lost.
const WAITING: usize = 128;

/// What failed is not tried again before.
const RETRY: Millis = Millis::from_secs(60);

/// How long the end of the agent waits for the last lines.
const LAST_LINES: Duration = Duration::from_millis(200);

/// The loop's end of the journal.
#[derive(Debug)]
pub(crate) struct Journal {
    number: u64,
    lost: u64,
    started: Timestamp,
    /// Not handed over yet.
    head: Option<Head>,
    thread: Option<Thread>,
}

#[derive(Debug)]
struct Thread {
    entries: SyncSender<Entry>,
    /// Closed when the last line is written.
    ended: Receiver<Infallible>,
}

/// What the thread is given.
#[derive(Debug)]
enum Entry {
    Turn(Box<Turn>),
    Course(Course),
    /// The member goes on with the settings that stand here.
    Head(Box<Head>),
}

impl Journal {
    /// Nothing is written yet.
    fn new() -> Self {
        Self { number: 0, lost: 0, started: Timestamp::now(), head: None, thread: None }
    }

    /// Begins, unless the configuration says otherwise. What goes wrong is reported, and no error of the agent.
    pub(crate) fn open(config: &Config, member: &Member) -> Self {
        let mut journal = Self::new();
        if config.journal.enabled {
            let mut writer = Writer::new(&config.state_dir, config.journal, journal.head(member));
            let (entries, inbox) = sync_channel(WAITING);
            let (end, ended) = channel();
            // All memory is locked: the stack is no larger than it need be.
            let thread = std::thread::Builder::new().name("journal".to_owned()).stack_size(256 << 10);
            let spawned = thread.spawn(move || {
                let _end = end;
                for entry in inbox {
                    match entry {
                        Entry::Turn(turn) => writer.take(*turn),
                        Entry::Course(course) => writer.follow(&course),
                        Entry::Head(head) => writer.go_on_with(*head),
                    }
                }
            });
            match spawned {
                Ok(_) => journal.thread = Some(Thread { entries, ended }),
                Err(error) => tracing::warn!(%error, "cannot start the journal thread; the journal is disabled"),
            }
        }
        journal
    }

    fn head(&self, member: &Member) -> Head {
        Head::new(Timestamp::now(), self.started, member.settings().clone(), member.first_settings().clone())
    }

    /// The member has other settings from here on.
    pub(crate) fn go_on_with(&mut self, member: &Member) {
        self.head = Some(self.head(member));
    }

    /// Hands a turn over of which nothing is done yet. `memory`: the one before.
    pub(crate) fn decided(&mut self, memory: &Memory, turn: &member::Turn) {
        self.number += 1;
        let Some(thread) = &self.thread else { return };
        // A turn without the settings that it was decided with would be told wrongly.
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

    /// Hands over what became of the last turn. Without it that turn can be decided again, but not done again.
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
            // A disk that hangs does not hold the end up.
            let _ = ended.recv_timeout(LAST_LINES);
        }
    }
}

/// The thread's end.
#[derive(Debug)]
struct Writer {
    dir: PathBuf,
    limits: config::Journal,
    head: Head,
    file: Option<Open>,
    last: Option<Turn>,
    lost: u64,
    /// It failed; by the clock of the turns.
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
    fn new(state_dir: &Path, limits: config::Journal, head: Head) -> Self {
        Self { dir: state_dir.join("journal"), limits, head, file: None, last: None, lost: 0, retry_at: None }
    }

    /// This head stands before the next turn.
    fn go_on_with(&mut self, head: Head) {
        self.head = head;
        (self.file, self.last) = (None, None);
    }

    fn take(&mut self, mut turn: Turn) {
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

    /// What became of a turn stands after it, or nowhere.
    fn follow(&mut self, course: &Course) {
        let Some(turn) = self.last.as_ref().filter(|turn| turn.number == course.number) else { return };
        if self.write(turn.at, &course.render()).is_err() {
            // The next turn is written whether it is news or not, and tells of the error.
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

    /// The file that an earlier run, or an earlier try, wrote last. An agent that dies again and again goes on with it, and
    /// does not push the story of how that began out of the journal.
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

    /// The numbers of the files that there are, in order. Files of others do not count.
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
            // A disk that is full takes half a line. Should that stay, the next try begins another file.
            let _ = self.file.set_len(self.length);
            return Err(error);
        }
        self.length += text.len() as u64;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::sync::Arc;

    use pgha_core::decide::Settings;
    use pgha_core::lease::timing::Timing;
    use pgha_core::observation::{Dcs, Observation, Postgres};
    use pgha_core::types::name::NodeName;
    use pgha_core::wire::ClusterSettings;
    use pgha_member::journal::{Line, lines};
    use pgha_member::member::{Came, Look};
    use pgha_member::promise::Promises;

    use super::*;

    fn settings() -> Settings {
        Settings {
            me: NodeName::try_from("db1").unwrap(),
            timing: Timing::default(),
            nofailover: false,
            failover_priority: 1,
            watchdog_required: false,
            replicatefrom: None,
            nostream: false,
            stall_timeout: Millis::from_secs(300),
            torn_tail_bytes: 0,
            handover_lag_bytes: 0,
        }
    }

    fn member() -> Member {
        Member::new(settings(), ClusterSettings::default().into(), Memory::default(), None)
    }

    fn observation(seconds: u64) -> Observation {
        let dcs = Dcs::Silent { since: Instant(0) };
        member().observation(Instant(seconds * 1000), dcs, Postgres::NoData, &Promises::default())
    }

    fn decided(observation: &Observation) -> Member {
        let mut member = member();
        let (observation, documents) = (Arc::new(observation.clone()), Arc::default());
        let look = Look { observation, documents, snapshot: None, own_member: None, writing: false };
        member.step(Instant(0), Came::Looked(look), &mut Promises::default());
        member
    }

    fn told(seconds: u64, observation: &Observation) -> Turn {
        Turn::new(seconds, Timestamp::now(), Memory::default(), decided(observation).turn().unwrap())
    }

    fn record(journal: &mut Journal, observation: &Observation) {
        journal.decided(&Memory::default(), decided(observation).turn().unwrap());
    }

    /// A turn at this second, with news.
    fn turn(seconds: u64) -> Turn {
        let mut observation = observation(seconds);
        observation.postgres = Postgres::Unusable(format!("news of second {seconds}"));
        told(seconds, &observation)
    }

    fn head(settings: Settings) -> Head {
        Head::new(Timestamp::now(), Timestamp::now(), settings, ClusterSettings::default().into())
    }

    fn writer(state_dir: &Path, limits: config::Journal) -> Writer {
        Writer::new(state_dir, limits, head(settings()))
    }

    /// The turns of each file: number, and how many were lost before.
    fn written(state_dir: &Path) -> Vec<Vec<(u64, u64)>> {
        let mut paths: Vec<_> =
            std::fs::read_dir(state_dir.join("journal")).unwrap().map(|entry| entry.unwrap().path()).collect();
        paths.sort();
        let turns = |path: &PathBuf| {
            let text = std::fs::read(path).unwrap();
            let lines: Vec<_> = lines(&text).map(Result::unwrap).collect();
            let turn = |(_, line)| if let Line::Turn(turn) = line { Some((turn.number, turn.lost)) } else { None };
            lines.into_iter().filter_map(turn).collect()
        };
        paths.iter().map(turns).collect()
    }

    #[test]
    fn a_turn_without_news_is_written_once_a_minute() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = writer(dir.path(), config::Journal::default());
        for seconds in 0..150 {
            let observation = observation(seconds);
            writer.take(told(seconds, &observation));
        }
        assert_eq!(written(dir.path()), [[(0, 0), (60, 0), (120, 0)]]);
    }

    #[test]
    fn files_are_bounded_in_size_and_number_and_readable_by_their_owner_only() {
        let dir = tempfile::tempdir().unwrap();
        let limits = config::Journal { max_file_bytes: 4096, files: 3, ..config::Journal::default() };
        let mut writer = writer(dir.path(), limits);
        (1..=100).for_each(|seconds| writer.take(turn(seconds)));
        let stray = dir.path().join("journal/99.jsonl");
        std::fs::write(&stray, "not ours").unwrap();
        (101..=200).for_each(|seconds| writer.take(turn(seconds)));
        std::fs::remove_file(stray).unwrap();
        let files = written(dir.path());
        assert_eq!(files.len(), 3);
        let numbers: Vec<u64> = files.concat().iter().map(|(number, _)| *number).collect();
        assert_eq!(numbers, (numbers[0]..=200).collect::<Vec<_>>());
        let journal = dir.path().join("journal");
        let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&journal), 0o700);
        for entry in std::fs::read_dir(&journal).unwrap() {
            let path = entry.unwrap().path();
            assert!(path.metadata().unwrap().len() <= 4096);
            assert_eq!(mode(&path), 0o600);
        }
    }

    #[test]
    fn a_restarted_agent_goes_on_in_the_same_file_but_not_after_a_torn_line() {
        let dir = tempfile::tempdir().unwrap();
        let write = |number| writer(dir.path(), config::Journal::default()).take(turn(number));
        write(1);
        write(2);
        assert_eq!(written(dir.path()), [[(1, 0), (2, 0)]]);
        let path = dir.path().join("journal/00000001.jsonl");
        let text = std::fs::read(&path).unwrap();
        std::fs::write(&path, &text[..text.len() - 1]).unwrap();
        write(3);
        write(4);
        assert_eq!(written(dir.path()), [vec![(1, 0)], vec![(3, 0), (4, 0)]]);
    }

    #[test]
    fn an_upgraded_agent_preserves_a_format_1_journal() {
        let released: &[u8] = include_bytes!("../../pgha-sim/tests/fixtures/format1/db1.jsonl");
        let default = config::Journal::default();
        let full = config::Journal { max_file_bytes: released.len() as u64, ..default };
        for (old, limits, expected) in [
            (released, default, vec![vec![(1, 0)]]),
            (released, full, vec![vec![], vec![(1, 0)]]),
            (&released[..released.len() - 1], default, vec![vec![], vec![(1, 0)]]),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("journal/00000007.jsonl");
            std::fs::create_dir(dir.path().join("journal")).unwrap();
            std::fs::write(&path, old).unwrap();
            writer(dir.path(), limits).take(turn(1));
            assert!(std::fs::read(&path).unwrap().starts_with(old));
            assert_eq!(written(dir.path()), expected);
        }
    }

    #[test]
    fn what_cannot_be_written_is_counted_and_tried_again_later() {
        let dir = tempfile::tempdir().unwrap();
        let in_the_way = dir.path().join("journal");
        std::fs::write(&in_the_way, "a file").unwrap();
        let mut writer = writer(dir.path(), config::Journal::default());
        writer.take(turn(0));
        std::fs::remove_file(&in_the_way).unwrap();
        writer.take(turn(59));
        assert!(!in_the_way.exists(), "tried too early");
        writer.take(turn(60));
        writer.take(turn(61));
        assert_eq!(written(dir.path()), [[(60, 2), (61, 0)]]);
    }

    #[test]
    fn what_became_of_a_turn_stands_after_it_or_nowhere() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = writer(dir.path(), config::Journal::default());
        writer.take(turn(1));
        let course = |number| Course { number, steps: vec![] };
        writer.follow(&course(1));
        writer.take(Turn { number: 2, ..turn(1) });
        writer.follow(&course(2));
        let file = std::fs::read(dir.path().join("journal/00000001.jsonl")).unwrap();
        let told: Vec<_> = lines(&file).map(|line| line.unwrap().1).collect();
        assert!(matches!(&told[..], [Line::Head(_), Line::Turn(_), Line::Course(last)] if *last == course(1)));
    }

    /// A replay decides each turn with the settings of the head before it.
    #[test]
    fn other_settings_are_told_before_the_turns_that_they_are_for() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = writer(dir.path(), config::Journal::default());
        writer.take(turn(1));
        writer.go_on_with(head(Settings { nofailover: true, ..settings() }));
        writer.take(turn(2));
        let file = std::fs::read(dir.path().join("journal/00000001.jsonl")).unwrap();
        let told: Vec<_> = lines(&file)
            .map(|line| match line.unwrap().1 {
                Line::Head(head) => format!("nofailover {}", head.settings.nofailover),
                Line::Turn(turn) => format!("turn {}", turn.number),
                Line::Course(course) => format!("course {}", course.number),
                Line::Format1(line) => panic!("{line:?}"),
            })
            .collect();
        assert_eq!(told, ["nofailover false", "turn 1", "nofailover true", "turn 2"]);
    }

    #[test]
    fn turns_that_the_thread_cannot_keep_up_with_are_counted() {
        let (entries, inbox) = sync_channel(1);
        let (_, ended) = channel();
        let mut journal = Journal::new();
        journal.thread = Some(Thread { entries, ended });
        let mut record = || {
            let observation = observation(0);
            record(&mut journal, &observation);
        };
        let next = || match inbox.recv().unwrap() {
            Entry::Turn(turn) => turn,
            entry => panic!("{entry:?}"),
        };
        (0..3).for_each(|_| record());
        let first = next();
        record();
        let fourth = next();
        assert_eq!([(first.number, first.lost), (fourth.number, fourth.lost)], [(1, 0), (4, 2)]);

        let dir = tempfile::tempdir().unwrap();
        let mut writer = writer(dir.path(), config::Journal::default());
        writer.take(*first);
        // It is no news itself; the next that is tells what was lost.
        writer.take(*fourth);
        writer.take(turn(5));
        assert_eq!(written(dir.path()), [[(1, 0), (5, 2)]]);
    }

    #[test]
    fn the_end_of_the_agent_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let text = format!(
            "cluster = 'main'\nname = 'db1'\nstate_dir = '{}'\n[zookeeper]\nhosts = ['a:1']\n\
             [rest]\nadvertise = 'a:1'\n[postgres]\nadvertise = 'a:1'\n",
            dir.path().display()
        );
        let mut journal = Journal::open(&Config::parse(&text).unwrap(), &member());
        record(&mut journal, &observation(1));
        drop(journal);
        assert_eq!(written(dir.path()), [[(1, 0)]]);
        let mut off = Journal::open(&Config::parse(&format!("{text}[journal]\nenabled = false\n")).unwrap(), &member());
        record(&mut off, &observation(2));
        drop(off);
        assert_eq!(written(dir.path()), [[(1, 0)]]);
    }
}
