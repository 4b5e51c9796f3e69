//! Records the journals that the agents of a simulated history would write, to test their replay.

use std::collections::BTreeMap;

use jiff::Timestamp;
use pgha_core::types::name::NodeName;
use pgha_core::types::time::Instant;
use pgha_member::journal::{Course, Head, Recorder, Turn};
use pgha_member::member::{Effect, EffectResult, Member};
use pgha_member::promise::Promises;

use crate::time::Time;

/// One for each member.
#[derive(Debug, Default)]
pub struct Journals(pub BTreeMap<NodeName, Journal>);

/// Stands between one member and the simulator.
#[derive(Debug, Default)]
pub struct Journal {
    /// What it has written.
    pub text: Vec<u8>,
    recorder: Recorder,
}

impl Journals {
    /// An agent starts.
    pub(crate) fn start(&mut self, now: Time, member: &Member) {
        let at = wall_clock(now);
        let head = Head::new(at, at, member.settings().clone(), member.first_settings().clone());
        self.of(member).text.extend(head.render());
    }

    /// See [`Member::step`]. `number`: the turn's.
    pub(crate) fn step(
        &mut self,
        (now, number): (Time, u32),
        member: &mut Member,
        (clock, came): (Instant, EffectResult),
        promises: &mut Promises,
    ) -> Effect {
        let journal = self.of(member);
        let memory = matches!(came, EffectResult::Looked(_)).then(|| member.memory().clone());
        let effect = journal.recorder.step(member, clock, came, promises);
        if let (Some(memory), Some(turn)) = (memory, member.turn()) {
            journal.text.extend(Turn::new(number.into(), wall_clock(now), memory, turn).render());
        }
        if let Effect::Rest(_) = effect {
            journal.text.extend(Course { number: number.into(), steps: journal.recorder.take() }.render());
        }
        effect
    }

    fn of(&mut self, member: &Member) -> &mut Journal {
        self.0.entry(member.settings().me.clone()).or_default()
    }
}

/// Histories begin at the epoch of Unix.
fn wall_clock(now: Time) -> Timestamp {
    i64::try_from(now.0).ok().and_then(|micros| Timestamp::from_microsecond(micros).ok()).unwrap_or_default()
}
