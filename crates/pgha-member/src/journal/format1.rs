//! Frozen reader for journal format 1, which released agents have written.
//!
//! It uses no type of `pgha-core`, so changes there cannot break it. It keeps only what is needed to display a turn: the
//! recorded memory and observation lack inputs of the current rules, so the decision cannot be re-evaluated.

use jiff::Timestamp;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

/// The `format` in the heads that this module reads.
pub const FORMAT: u32 = 1;

/// One line.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Line {
    /// Starts each file, and each run of an agent.
    Head(Head),
    /// One iteration of the agent's loop.
    Turn(Turn),
}

/// Identifies the agent that wrote the following turns.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Head {
    /// The version of pgha.
    pub pgha: String,
    /// When the agent started; distinguishes its runs.
    pub started: Timestamp,
    /// The member's settings.
    pub settings: Settings,
}

/// The part of a member's settings that is displayed.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Settings {
    /// The member's name.
    pub me: String,
}

/// One iteration of the agent's loop.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub struct Turn {
    /// Counts the iterations of one run, including those that were not written.
    pub number: u64,
    /// Wall-clock time of the decision.
    pub at: Timestamp,
    /// Turns since the previous line that could not be written.
    #[serde(default)]
    pub lost: u64,
    /// The reason code.
    pub code: String,
    /// The reason's message.
    pub text: String,
    /// The actions, as recorded.
    pub actions: Vec<Value>,
    // Not interpreted, but a line without them is corrupt.
    memory: IgnoredAny,
    observation: IgnoredAny,
}
