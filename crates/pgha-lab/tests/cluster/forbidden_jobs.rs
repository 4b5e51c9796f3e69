//! Checks that a member was not cloned or rewound.

use anyhow::{Result, bail};

const CONTEXT_LINES: usize = 150;

/// The error has the agent's lines that lead up to the first such job, because a section may end much later.
pub(crate) fn check(member: &str, log: &str, forbidden: &[&str]) -> Result<()> {
    let lines: Vec<&str> = log.lines().collect();
    let Some(at) = lines.iter().position(|line| forbidden.iter().any(|job| line.contains(job))) else { return Ok(()) };
    bail!("{member} was cloned or rewound:\n{}", lines[at.saturating_sub(CONTEXT_LINES)..=at].join("\n"))
}
