//! Section `[journal]` of `agent.toml`: size limits of the decision journal.

use serde::{Deserialize, Serialize};

/// Section `[journal]`: the record of the agent's observations and decisions, under `state_dir`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Journal {
    /// Whether the journal is written.
    #[serde(default = "default_enabled")]
    pub enabled: bool,
    /// The size at which a file is rotated.
    #[serde(default = "default_journal_file")]
    pub max_file_bytes: u64,
    /// How many files are kept.
    #[serde(default = "default_journal_files")]
    pub files: u32,
}

impl Default for Journal {
    fn default() -> Self {
        Self { enabled: true, max_file_bytes: default_journal_file(), files: default_journal_files() }
    }
}

fn default_enabled() -> bool {
    true
}

fn default_journal_file() -> u64 {
    4 << 20
}

fn default_journal_files() -> u32 {
    16
}
