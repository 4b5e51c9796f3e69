//! `pgha-sim replay`: runs the journal of a real agent through the current rules, and reports any difference.
//!
//! Turns in journal format 1 are shown, but not re-evaluated.

mod recorded;
mod story;

use std::cell::LazyCell;
use std::fmt;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use pgha_core::observation::{Cluster, Dcs};
use pgha_core::wire::{ClusterConfig, Initialize};
use pgha_core::{
    config::DataOrigin,
    decide::{Memory, Settings},
};
use pgha_member::decode::{Decoder, Documents};
use pgha_member::journal::{Course, Head, JournalError, Line, Turn, format1, lines, torn};
use pgha_member::member::{Effect, EffectResult, Look, Member};
use pgha_member::promise::Promises;
use pgha_member::snapshot::Snapshot;
use serde::Serialize;
use serde_json::Value;

use self::recorded::agrees;
use self::story::{Mode, Story};

/// A journal that cannot be replayed.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The file cannot be read at all.
    #[error("cannot read {path}: {source}", path = path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// One of its lines cannot.
    #[error("{path}:{source}", path = path.display())]
    Line {
        /// The file.
        path: PathBuf,
        /// Where in it, and why.
        source: JournalError,
    },
    /// There is nowhere to tell the story.
    #[error("cannot write the story: {0}")]
    Story(#[from] io::Error),
}

/// What came of a replay.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Summary {
    /// Files.
    pub files: u64,
    /// Turns in them.
    pub turns: u64,
    /// How many of them are in format 1, and so were not re-evaluated.
    pub format1_turns: u64,
    /// Turns that the agents could not write.
    pub lost: u64,
    /// Files whose last line was torn.
    pub torn: u64,
    /// Turns that are decided otherwise today.
    pub otherwise: u64,
    /// Turns that leave another memory today than the next one was recorded with.
    pub misremembered: u64,
    /// Turns whose znodes are read otherwise today.
    pub misread: u64,
    /// Turns that go otherwise today, though the same is decided: what is written to ZooKeeper, or what follows on what.
    pub strayed: u64,
}

impl Summary {
    /// Whether today's core does what was done.
    pub fn agrees(&self) -> bool {
        self.otherwise + self.misremembered + self.misread + self.strayed == 0
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { files, turns, format1_turns, lost, torn, otherwise, misremembered, misread, strayed } = self;
        write!(f, "files {files}, turns {turns}, lost {lost}, torn {torn}: ")?;
        if *format1_turns > 0 {
            write!(f, "decisions in format 1 are shown but not re-evaluated")?;
            if format1_turns == turns {
                return Ok(());
            }
            write!(f, " ({format1_turns} turns); in the rest, ")?;
        }
        if self.agrees() {
            f.write_str("today all is decided and done the same")
        } else {
            write!(f, "today {otherwise} are decided otherwise, {misremembered} leave another memory, ")?;
            write!(f, "{misread} read znodes otherwise, {strayed} go otherwise")
        }
    }
}

/// Replays the files one after the other. `quiet` tells no story.
pub fn replay(paths: &[PathBuf], quiet: bool, out: &mut dyn Write) -> Result<Summary, ReplayError> {
    replay_files(paths, if quiet { Mode::Quiet } else { Mode::FileOrder }, out)
}

/// Like [`replay`], but merges the stories of all members in time order.
pub fn replay_merged(paths: &[PathBuf], out: &mut dyn Write) -> Result<Summary, ReplayError> {
    replay_files(paths, Mode::TimeOrder, out)
}

fn replay_files(paths: &[PathBuf], mode: Mode, out: &mut dyn Write) -> Result<Summary, ReplayError> {
    let mut replay = Replay { story: Story::new(mode, out), summary: Summary::default(), agent: None };
    let mut run = None;
    let result = paths.iter().try_for_each(|path| replay.file(path, &mut run));
    // The lines before an unreadable one are printed in every mode.
    replay.story.finish()?;
    result.map(|()| replay.summary)
}

struct Replay<'a> {
    story: Story<'a>,
    summary: Summary,
    /// From the latest head, in any format.
    agent: Option<Agent>,
}

/// Identifies one agent process.
#[derive(PartialEq, Eq)]
struct Agent {
    member: String,
    started: Timestamp,
}

/// What re-evaluation needs of one run of an agent, across files.
struct Run {
    started: Timestamp,
    settings: Settings,
    first_settings: ClusterConfig,
    /// The turn that came last, and the member that has taken it today.
    last: Option<(u64, Member)>,
}

impl Replay<'_> {
    fn file(&mut self, path: &Path, run: &mut Option<Run>) -> Result<(), ReplayError> {
        let file = std::fs::read(path).map_err(|source| ReplayError::File { path: path.to_owned(), source })?;
        self.summary.files += 1;
        for (line, text) in lines(&file).zip(file.split(|byte| *byte == b'\n')) {
            let (_, line) = line.map_err(|source| ReplayError::Line { path: path.to_owned(), source })?;
            match (line, run.as_mut()) {
                (Line::Head(head), _) => self.head(*head, run)?,
                (Line::Turn(turn), Some(run)) => self.turn(*turn, text, run)?,
                (Line::Course(course), Some(run)) => self.course(course, run)?,
                (Line::Format1(line), _) => {
                    *run = None;
                    self.format1_line(line)?;
                }
                // The first line of each file is a head.
                (Line::Turn(_) | Line::Course(_), None) => {}
            }
        }
        if torn(&file) > 0 {
            self.summary.torn += 1;
            self.story.line(format_args!("  the last line of {} is torn", path.display()))?;
        }
        Ok(())
    }

    fn format1_line(&mut self, line: format1::Line) -> io::Result<()> {
        match line {
            format1::Line::Head(head) => {
                let agent = Agent { member: head.settings.me, started: head.started };
                // The head of a rotated file repeats that of the previous file.
                if self.agent.as_ref() == Some(&agent) { Ok(()) } else { self.show_start(agent, &head.pgha) }
            }
            format1::Line::Turn(format1::Turn { number, at, lost, code, text, actions, .. }) => {
                self.summary.format1_turns += 1;
                self.count_turn(at, lost)?;
                self.show_turn(at, number, &code, &text, &actions)
            }
        }
    }

    fn head(&mut self, head: Head, run: &mut Option<Run>) -> io::Result<()> {
        let Head { pgha, started, settings, first_settings, .. } = head;
        match run {
            Some(run) if (run.started, &run.settings, &run.first_settings) == (started, &settings, &first_settings) => {
                Ok(())
            }
            _ => {
                let told = self.show_start(Agent { member: settings.me.to_string(), started }, &pgha);
                *run = Some(Run { started, settings, first_settings, last: None });
                told
            }
        }
    }

    fn turn(&mut self, turn: Turn, line: &[u8], run: &mut Run) -> io::Result<()> {
        let Turn { number, at, lost, code, text, actions, memory, observation, znodes } = turn;
        self.count_turn(at, lost)?;
        // Parsed only if something differs.
        let written = LazyCell::new(|| serde_json::from_slice::<Value>(line).unwrap_or_default());
        let differs = |today: &Memory| *today != memory && !agrees(today, &memory, &written["turn"]["memory"]);
        let before = run.last.take().filter(|(last, before)| last + 1 == number && differs(before.memory()));
        if let Some((last, before)) = before {
            self.summary.misremembered += 1;
            let differences = differences("memory", before.memory(), &memory);
            self.story.line(format_args!(
                "  MEMORY     turn {last} leaves another today than {number} was given: {differences}"
            ))?;
        }
        self.show_turn(at, number, &code, &text, &actions)?;

        let mut documents = Documents::default();
        if let (Dcs::Seen(recorded), Some(znodes)) = (&observation.dcs, &znodes) {
            let (cluster, read) = self::read(znodes, recorded, &run.settings);
            documents = read;
            if cluster != **recorded && !agrees(&cluster, recorded, &written["turn"]["observation"]["dcs"]["seen"]) {
                self.summary.misread += 1;
                self.story.line(format_args!("  ZNODES     today {}", differences("cluster", &cluster, recorded)))?;
            }
        }
        let mut member = Member::new(run.settings.clone(), run.first_settings.clone(), memory, observation.lease);
        let mut promises = Promises::remembering(observation.promise.clone());
        let look = Look {
            own_member: documents.own_member.clone(),
            documents: documents.into(),
            snapshot: znodes,
            writing: false,
            observation: observation.into(),
        };
        member.step(look.observation.now, EffectResult::Looked(look), &mut promises);
        let Some(today) = member.turn() else { return Ok(()) };
        if today.reason.code() != code || !today.actions.iter().eq(&actions) {
            self.summary.otherwise += 1;
            let (reason, actions) = (&today.reason, today.actions.iter());
            self.story.line(format_args!("  OTHERWISE  today {}: {reason}{}", reason.code(), orders(actions)))?;
        }
        run.last = Some((number, member));
        Ok(())
    }

    /// Takes the turn to its end, as long as today's member asks for what was asked for then.
    fn course(&mut self, course: Course, run: &mut Run) -> io::Result<()> {
        let Some((_, member)) = run.last.as_mut().filter(|(last, _)| *last == course.number) else { return Ok(()) };
        for step in course.steps {
            if let Some(lease) = step.lease {
                member.hold(lease);
            }
            let today = member.step(step.at, step.came, &mut Promises::remembering(step.promise));
            if !is_same(&today, &step.effect) {
                self.summary.strayed += 1;
                let differences = differences("the next step", &today, &step.effect);
                return self.story.line(format_args!("  ASTRAY     today {differences}"));
            }
        }
        Ok(())
    }

    fn show_start(&mut self, agent: Agent, version: &str) -> io::Result<()> {
        // Reloaded settings bring a new head within the same run.
        if self.agent.as_ref() != Some(&agent) {
            self.story.start_run(agent.started);
        }
        let Agent { member, started } = self.agent.insert(agent);
        self.story.line(format_args!("{started:.3}  {member}  started, pgha {version}"))
    }

    /// Counts a turn, and reports the turns that were lost before it.
    fn count_turn(&mut self, at: Timestamp, lost: u64) -> io::Result<()> {
        self.story.advance(at);
        self.summary.turns += 1;
        self.summary.lost = self.summary.lost.saturating_add(lost);
        if lost > 0 { self.story.line(format_args!("  LOST       {lost} turns")) } else { Ok(()) }
    }

    fn show_turn<A>(&mut self, at: Timestamp, number: u64, code: &str, text: &str, actions: &[A]) -> io::Result<()>
    where
        A: Serialize + fmt::Debug,
    {
        let member = self.agent.as_ref().map_or("", |agent| agent.member.as_str());
        self.story.line(format_args!("{at:.3}  {member}  {number}  {code}: {text}{}", orders(actions)))
    }
}

/// What znodes say. Of garbage the agent may have known from earlier what it stood for.
fn read(znodes: &Snapshot, recorded: &Cluster, settings: &Settings) -> (Cluster, Documents) {
    let mut decoder = Decoder::remembering(recorded.config.as_ref().cloned());
    if let Initialize::Done(system_id) = recorded.initialize {
        decoder.learn_system_id(system_id);
    }
    decoder.remember_site(DataOrigin::default(), Option::clone(&recorded.site));
    decoder.remember_slots(recorded.status.recorded_slots().into_keys().cloned().collect());
    decoder.decode(znodes, &settings.me)
}

/// How long a member rests depends on the turns before, too.
fn is_same(today: &Effect, recorded: &Effect) -> bool {
    matches!((today, recorded), (Effect::Rest(_), Effect::Rest(_))) || today == recorded
}

fn orders<'a, A: Serialize + fmt::Debug + 'a>(actions: impl IntoIterator<Item = &'a A>) -> String {
    let order = |action: &A| match serde_json::to_value(action) {
        Ok(Value::String(word)) => word,
        Ok(Value::Object(fields)) => fields.iter().map(|(word, details)| format!("{word} {details}")).collect(),
        _ => format!("{action:?}"),
    };
    actions.into_iter().map(|action| format!("  > {}", order(action))).collect()
}

/// The fields that differ, wherever they are.
fn differences<T: Serialize>(what: &str, today: &T, recorded: &T) -> String {
    let [today, recorded] = [today, recorded].map(|it| serde_json::to_value(it).unwrap_or_default());
    fields_that_differ(what, &today, &recorded).join("; ")
}

fn fields_that_differ(field: &str, today: &Value, recorded: &Value) -> Vec<String> {
    match (today, recorded) {
        (Value::Object(today), Value::Object(recorded)) if today.keys().eq(recorded.keys()) => {
            let pairs = today.iter().zip(recorded.values());
            let below = |((name, today), recorded)| fields_that_differ(&format!("{field}.{name}"), today, recorded);
            pairs.flat_map(below).collect()
        }
        _ if today == recorded => Vec::new(),
        _ => vec![format!("{field} is {today}, was {recorded}")],
    }
}
