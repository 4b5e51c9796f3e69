//! The lines of the current journal format, and their serialization.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use pgha_core::decide::action::Action;
use pgha_core::decide::{Memory, Settings};
use pgha_core::lease::Lease;
use pgha_core::observation::{Observation, Promise};
use pgha_core::types::time::Instant;
use pgha_core::wire::ClusterConfig;
use serde::{Deserialize, Serialize, Serializer};

use crate::member::{self, Effect, EffectResult};
use crate::snapshot::Snapshot;

/// The format version. A new field with a default does not need a new version.
///
/// Released formats must stay readable: before raising this, add a frozen reader like [`format1`](super::format1).
pub const FORMAT: u32 = 4;

/// Identifies the agent that wrote the following lines.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Head {
    /// See [`FORMAT`]. The first field, so that released readers report an unsupported format before any other error.
    pub format: u32,
    /// The version of pgha.
    pub pgha: String,
    /// When the line was written, by the wall clock.
    #[serde(serialize_with = "millis")]
    pub at: Timestamp,
    /// When the agent started; distinguishes its runs.
    #[serde(serialize_with = "millis")]
    pub started: Timestamp,
    /// The member's settings.
    pub settings: Settings,
    /// The initial settings of a cluster that it bootstraps.
    pub first_settings: ClusterConfig,
}

/// One iteration of an agent's loop.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Turn {
    /// Counts the iterations of one run, including those that were not written.
    pub number: u64,
    /// When it was decided, by the wall clock.
    #[serde(serialize_with = "millis")]
    pub at: Timestamp,
    /// Iterations since the previous line that could not be written, although they may have differed.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lost: u64,
    /// The reason code.
    pub code: String,
    /// The reason's message.
    pub text: String,
    /// The actions of the decision.
    pub actions: Vec<Action>,
    /// The memory before the decision.
    pub memory: Memory,
    /// What was observed.
    pub observation: Observation,
    /// The raw znodes behind the observation; `None` if ZooKeeper did not respond.
    pub znodes: Option<Arc<Snapshot>>,
}

/// The effects of an iteration. It is missing if the agent exited first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Course {
    /// The number of the iteration.
    pub number: u64,
    /// In order, up to the sleep.
    pub steps: Vec<Step>,
}

/// A result that the member received after its decision, and the effect that it requested next.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Step {
    /// When the result arrived.
    pub at: Instant,
    /// The lease at that time; acknowledged writes can change it between steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Lease>,
    /// The failsafe promise, which can also change between steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promise: Option<Promise>,
    /// The result of the previous effect.
    pub came: EffectResult,
    /// The next effect.
    pub effect: Effect,
}

impl Head {
    /// A head for the current format and version.
    pub fn new(at: Timestamp, started: Timestamp, settings: Settings, first_settings: ClusterConfig) -> Self {
        Self { format: FORMAT, pgha: env!("CARGO_PKG_VERSION").to_owned(), at, started, settings, first_settings }
    }

    /// The JSON line, including its newline.
    pub fn render(&self) -> Vec<u8> {
        render("head", self)
    }
}

impl Turn {
    /// An iteration whose actions have not run yet. `memory` is the memory before the decision.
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

    /// The JSON line, including its newline.
    pub fn render(&self) -> Vec<u8> {
        render("turn", self)
    }
}

impl Course {
    /// The JSON line, including its newline.
    pub fn render(&self) -> Vec<u8> {
        render("course", self)
    }
}

#[expect(clippy::expect_used, reason = "serializing fails only for maps whose keys are neither text nor numbers")]
fn render(kind: &str, what: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(&BTreeMap::from([(kind, what)])).expect("keys are names and timelines");
    line.push(b'\n');
    line
}

fn millis<S: Serializer>(at: &Timestamp, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{at:.3}"))
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde calls")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}
