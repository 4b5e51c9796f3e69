//! The field journal: what a member observed, decided and did, as JSON Lines from which the same turns can be taken again.
//!
//! ```text
//! {"head":{"format":4,"pgha":"0.1.0","at":"…","started":"…","settings":{…},"first_settings":{…}}}
//! {"turn":{"number":17,"at":"…","code":"leading","text":"…","actions":[…],"memory":{…},"observation":{…},"znodes":{…}}}
//! {"course":{"number":17,"steps":[{"at":81250,"came":"done","effect":{"write":{…}}},…]}}
//! ```
//!
//! A head stands first in each file, and again where an agent was started anew. A turn holds all that a decision was made from and
//! what it was. Its course follows once it is over: all that the [member](crate::member::Member) was told, and what it asked for then.
//! Turns in which nothing but time passed are left out ([`Turn::is_news_after`]); their numbers are missing.
//!
//! A head sets the format of the lines after it. An upgraded agent appends to the newest file, so one file can mix formats.

pub mod format1;
mod recorder;
#[cfg(test)]
mod tests;

pub use recorder::Recorder;

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use pgha_core::decide::action::{Action, Write};
use pgha_core::decide::{Memory, Settings};
use pgha_core::lease::Lease;
use pgha_core::lease::renewal::LastRenewal;
use pgha_core::observation::{Dcs, Observation, Postgres, Promise, Role, Slots};
use pgha_core::types::lsn::Lsn;
use pgha_core::types::time::{Instant, Millis};
use pgha_core::wire::ClusterConfig;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::member::{self, Came, Effect};
use crate::snapshot::Snapshot;

/// The version of the format. A field that is new and has a default needs no new version.
///
/// Released formats must stay readable: before raising this, add a frozen reader like [`format1`].
pub const FORMAT: u32 = 4;

/// A turn is written at least this often.
pub const HEARTBEAT: Millis = Millis::from_secs(60);

/// One line.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Line {
    /// The agent that writes.
    Head(Box<Head>),
    /// What was observed and decided.
    Turn(Box<Turn>),
    /// What became of it.
    Course(Course),
    /// A head or a turn in format 1.
    #[serde(skip)]
    Format1(format1::Line),
}

/// What is common to all formats: enough to choose the reader for a line.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Envelope {
    Head {
        #[serde(deserialize_with = "supported_format")]
        format: u32,
    },
    Turn(IgnoredAny),
    Course(IgnoredAny),
}

/// The agent that writes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Head {
    /// See [`FORMAT`]. The first field, so that released readers report an unsupported format before any other error.
    pub format: u32,
    /// The version of pgha.
    pub pgha: String,
    /// When the line was written, by the wall clock.
    #[serde(serialize_with = "millis")]
    pub at: Timestamp,
    /// When the agent was started: tells one run from another.
    #[serde(serialize_with = "millis")]
    pub started: Timestamp,
    /// The member's settings.
    pub settings: Settings,
    /// Those of a cluster that it makes.
    pub first_settings: ClusterConfig,
}

/// One turn of an agent's loop.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Turn {
    /// Counts the turns of one run, the ones that are left out too.
    pub number: u64,
    /// When it was decided, by the wall clock.
    #[serde(serialize_with = "millis")]
    pub at: Timestamp,
    /// Turns since the line before that were not written although they may have had news.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lost: u64,
    /// The reason's word.
    pub code: String,
    /// The reason's sentence.
    pub text: String,
    /// What was ordered.
    pub actions: Vec<Action>,
    /// The memory before.
    pub memory: Memory,
    /// What was observed.
    pub observation: Observation,
    /// The znodes of which that was read; none where ZooKeeper did not answer.
    pub znodes: Option<Arc<Snapshot>>,
}

/// What became of a turn; missing where the agent ended first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Course {
    /// That of the turn.
    pub number: u64,
    /// In their order, up to the rest.
    pub steps: Vec<Step>,
}

/// What a member was told after its decision, and what it asked for then.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Step {
    /// When it was told.
    pub at: Instant,
    /// The lease that it had then: acknowledged writes change it at any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Lease>,
    /// Its word not to lead, which may be given at any time, too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promise: Option<Promise>,
    /// What it was told.
    pub came: Came,
    /// What it asked for.
    pub effect: Effect,
}

/// A line that cannot be read: where, and why.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{line}:{column}: {why}")]
pub struct JournalError {
    /// 1-based.
    pub line: usize,
    /// 1-based, in bytes.
    pub column: usize,
    /// What is wrong.
    pub why: String,
}

impl Head {
    /// The head of a file that is begun now.
    pub fn new(at: Timestamp, started: Timestamp, settings: Settings, first_settings: ClusterConfig) -> Self {
        Self { format: FORMAT, pgha: env!("CARGO_PKG_VERSION").to_owned(), at, started, settings, first_settings }
    }

    /// The line, with its end.
    pub fn render(&self) -> Vec<u8> {
        render("head", self)
    }
}

impl Turn {
    /// A turn of which nothing is done yet. `memory`: the one before.
    pub fn new(number: u64, at: Timestamp, memory: Memory, decided: &member::Turn) -> Self {
        Self {
            number,
            at,
            lost: 0,
            code: decided.reason.code().to_owned(),
            text: decided.reason.to_string(),
            actions: decided.actions.iter().cloned().collect(),
            memory,
            observation: Observation::clone(&decided.observation),
            znodes: decided.snapshot.clone(),
        }
    }

    /// The line, with its end.
    pub fn render(&self) -> Vec<u8> {
        render("turn", self)
    }

    /// Whether the turn is worth a line, after the one that was written last: it has another reason, orders more than
    /// what is done every second, differs in more than the passing of time, or comes a heartbeat later.
    ///
    /// Time passes in the clock, in the times that the lease is counted from, in renewals of others' leases, in the times that ZooKeeper takes, and in
    /// the WAL positions of servers that run.
    pub fn is_news_after(&self, last: &Self) -> bool {
        (&self.code, &self.text) != (&last.code, &last.text)
            || !self.actions.iter().all(|action| {
                matches!(
                    action,
                    Action::Write(Write::Renew { .. }) | Action::RenewByPromise { .. } | Action::AdvanceSlots(_)
                )
            })
            || self.observation.now.since(last.observation.now) >= HEARTBEAT
            || self.memory_out_of_time() != last.memory_out_of_time()
            || self.observation_out_of_time() != last.observation_out_of_time()
    }

    fn memory_out_of_time(&self) -> Memory {
        let mut memory = self.memory.clone();
        if let Some(stall) = &mut memory.following.stall {
            (stall.position, stall.since) = (Lsn::INVALID, Instant(0));
        }
        memory.looked = None;
        memory.candidate.leader_seen = memory.candidate.leader_seen.map(|_| Instant(0));
        memory.candidate.signs = memory.candidate.signs.out_of_time();
        memory.leading.asked = None;
        memory.slot_work = None;
        memory.leading.written = None;
        if let Some(trouble) = &mut memory.disk {
            trouble.flushed = None;
        }
        memory
    }

    fn observation_out_of_time(&self) -> Observation {
        let mut seen = self.observation.clone();
        (seen.now, seen.wall_clock) = (Instant(0), Timestamp::default());
        if let Some(lease) = &mut seen.lease {
            (lease.sent, lease.counted_from) = (Instant(0), Instant(0));
        }
        if let Some(promise) = &mut seen.promise {
            promise.until = Instant(0);
        }
        seen.last_renewal = seen.last_renewal.map(|_| LastRenewal { version: None, seen: Instant(0) });
        seen.ensemble.slowest = Millis(0);
        if let Dcs::Seen(cluster) = &mut seen.dcs {
            let cluster = Arc::make_mut(cluster);
            cluster.status.optime = Lsn::INVALID;
            cluster.status.slots.clear();
            cluster.status.version = cluster.status.version.map(|_| 0);
        }
        if let Postgres::Running(running) = &mut seen.postgres {
            match &mut running.role {
                Role::Primary(primary) => {
                    primary.flushed = Lsn::INVALID;
                    forget_positions(&mut primary.slots);
                    primary.commits_wait = false;
                    for sender in &mut primary.senders {
                        (sender.written, sender.flushed, sender.replayed) = (Lsn::INVALID, Lsn::INVALID, Lsn::INVALID);
                    }
                }
                Role::Standby(standby) => {
                    (standby.received, standby.replayed) = (Lsn::INVALID, Lsn::INVALID);
                    forget_positions(&mut standby.slots);
                }
            }
        }
        seen
    }
}

impl Course {
    /// The line, with its end.
    pub fn render(&self) -> Vec<u8> {
        render("course", self)
    }
}

fn forget_positions(slots: &mut Slots) {
    slots.physical.values_mut().chain(slots.logical.values_mut()).for_each(|slot| slot.position = Lsn::INVALID);
}

/// The lines of a file, each with its number. What a crash has torn off at the end is not among them: see [`torn`].
pub fn lines(file: &[u8]) -> impl Iterator<Item = Result<(usize, Line), JournalError>> {
    let whole = &file[..file.len() - torn(file)];
    let mut current_format = None;
    whole.split_inclusive(|byte| *byte == b'\n').zip(1..).map(move |(text, number)| {
        let text = text.strip_suffix(b"\n").unwrap_or(text);
        if let Envelope::Head { format } = parse(number, text)? {
            current_format = Some(format);
        }
        let line = match current_format {
            None => {
                return Err(JournalError {
                    line: number,
                    column: 1,
                    why: "a journal must begin with a `head` line".to_owned(),
                });
            }
            Some(format1::FORMAT) => Line::Format1(parse(number, text)?),
            Some(_) => parse(number, text)?,
        };
        Ok((number, line))
    })
}

fn parse<'de, T: Deserialize<'de>>(line: usize, text: &'de [u8]) -> Result<T, JournalError> {
    serde_json::from_slice(text).map_err(|error| {
        let (why, place) = (error.to_string(), format!(" at line {} column {}", error.line(), error.column()));
        JournalError { line, column: error.column().max(1), why: why.trim_end_matches(&place).to_owned() }
    })
}

/// Bytes at the end of a file that are not a whole line: the writer died while it wrote them.
pub fn torn(file: &[u8]) -> usize {
    file.iter().rev().take_while(|byte| **byte != b'\n').count()
}

#[expect(clippy::expect_used, reason = "serializing fails only for maps whose keys are neither text nor numbers")]
fn render(kind: &str, what: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(&BTreeMap::from([(kind, what)])).expect("keys are names and timelines");
    line.push(b'\n');
    line
}

fn supported_format<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    match u32::deserialize(deserializer)? {
        format @ (format1::FORMAT | FORMAT) => Ok(format),
        other => Err(serde::de::Error::custom(format!(
            "journal format {other} is not supported; this version reads formats {} and {FORMAT}",
            format1::FORMAT
        ))),
    }
}

fn millis<S: Serializer>(at: &Timestamp, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{at:.3}"))
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde calls")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}
