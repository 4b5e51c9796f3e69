//! The report and the plans of `pgha-install site`, as data and as text.

use std::fmt;

use pgha_core::types::lsn::{Lsn, Timeline};
use pgha_core::wire::{Generation, Mode};
use serde::Serialize;

use super::restore::{duration, size};

/// The state of one site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, schemars::JsonSchema)]
pub struct SiteSummary {
    /// The name of its cluster.
    pub cluster: String,
    /// Its mode, if an agent reports one.
    pub mode: Option<Mode>,
    /// The newest generation that it knows.
    pub generation: Option<Generation>,
    /// The other site's primary, if its agents reach one.
    pub source: Option<String>,
    /// The members whose agents answer.
    pub members: Vec<SiteMember>,
    /// What needs attention.
    pub problems: Vec<String>,
}

/// One member of a site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, schemars::JsonSchema)]
pub struct SiteMember {
    /// Its name.
    pub name: String,
    /// Its role, as in `GET /patroni`.
    pub role: String,
    /// Its timeline.
    pub timeline: Option<Timeline>,
    /// The end of its WAL.
    pub position: Option<Lsn>,
    /// The source's WAL that it has not replayed.
    pub lag_bytes: Option<u64>,
    /// The time since it last had all of the source's WAL.
    pub lag_ms: Option<u64>,
}

impl fmt::Display for SiteMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name, self.role.replace('_', " "))?;
        if let Some((timeline, position)) = self.timeline.zip(self.position) {
            write!(f, ", timeline {timeline}, LSN {position}")?;
        }
        let lag: Vec<String> =
            self.lag_bytes.map(size).into_iter().chain(self.lag_ms.map(|ms| duration(ms / 1000))).collect();
        if lag.is_empty() { Ok(()) } else { write!(f, ", lag {}", lag.join(" and ")) }
    }
}

/// A paragraph for each site.
pub(super) fn render(sites: &[SiteSummary]) -> String {
    let mut lines = Vec::new();
    for site in sites {
        let state = site.mode.zip(site.generation);
        let state = state.map_or_else(|| "unknown".to_owned(), |(mode, number)| format!("{mode}, generation {number}"));
        let source = site.source.as_ref().map(|address| format!(", source {address}")).unwrap_or_default();
        lines.push(format!("\nSite {}: {state}{source}", site.cluster));
        lines.extend(site.members.iter().map(|member| format!("  {member}")));
        lines.extend(site.problems.iter().map(|problem| format!("  warning: {problem}")));
    }
    lines.join("\n")
}

/// What a change of a site's mode does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SitePlan {
    /// The change in one sentence.
    pub summary: String,
    /// The positions that it is based on.
    pub details: Vec<String>,
    /// What the operator must accept.
    pub warnings: Vec<String>,
}

impl fmt::Display for SitePlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.summary)?;
        self.details.iter().try_for_each(|detail| writeln!(f, "  {detail}"))?;
        self.warnings.iter().try_for_each(|warning| writeln!(f, "  warning: {warning}"))
    }
}
