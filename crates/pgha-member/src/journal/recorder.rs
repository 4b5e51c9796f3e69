//! Records the effects of an iteration, with their results, for the journal.

use pgha_core::types::time::Instant;

use super::format::Step;
use crate::member::{Effect, EffectResult, Member};
use crate::promise::Promises;

/// Sits between a member and its driver, and records each step.
#[derive(Debug, Default)]
pub struct Recorder {
    steps: Vec<Step>,
}

impl Recorder {
    /// See [`Member::step`].
    pub fn step(&mut self, member: &mut Member, now: Instant, came: EffectResult, promises: &mut Promises) -> Effect {
        if matches!(came, EffectResult::Looked(_)) {
            // The observation is in the iteration's own line.
            self.steps.clear();
            return member.step(now, came, promises);
        }
        let (lease, promise) = (member.lease(), promises.given().cloned());
        let effect = member.step(now, came.clone(), promises);
        self.steps.push(Step { at: now, lease, promise, came, effect: effect.clone() });
        effect
    }

    /// Takes the steps of the completed iteration.
    pub fn take(&mut self) -> Vec<Step> {
        std::mem::take(&mut self.steps)
    }
}
