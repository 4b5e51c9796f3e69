//! Notes what a member is told in a turn, and what it asks for.

use pgha_core::types::time::Instant;

use super::Step;
use crate::member::{Came, Effect, Member};
use crate::promise::Promises;

/// Stands between a member and its driver.
#[derive(Debug, Default)]
pub struct Recorder {
    steps: Vec<Step>,
}

impl Recorder {
    /// See [`Member::step`].
    pub fn step(&mut self, member: &mut Member, now: Instant, came: Came, promises: &mut Promises) -> Effect {
        if matches!(came, Came::Looked(_)) {
            // What was seen stands in the line of the turn.
            self.steps.clear();
            return member.step(now, came, promises);
        }
        let (lease, promise) = (member.lease(), promises.given().cloned());
        let effect = member.step(now, came.clone(), promises);
        self.steps.push(Step { at: now, lease, promise, came, effect: effect.clone() });
        effect
    }

    /// The steps of the turn that is over.
    pub fn take(&mut self) -> Vec<Step> {
        std::mem::take(&mut self.steps)
    }
}
