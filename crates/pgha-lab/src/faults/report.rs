//! What a run of faults came to, for readers (Markdown) and programs (JSON).

use std::{collections::BTreeMap, fmt::Write as _};

use super::{fault::Fault, outcome::Outcome};
use crate::workload::probe::Act;

/// One fault of a run.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Entry {
    /// The fault's name on command lines.
    pub slug: &'static str,
    /// Its name for readers.
    pub name: &'static str,
    /// How long playing it took, in seconds.
    pub seconds: f64,
    /// What it came to; `None` where a promise was broken.
    pub outcome: Option<Outcome>,
    /// What was broken, or why it could not be played.
    pub error: Option<String>,
}

impl Entry {
    /// A fault that was played.
    pub fn new(fault: &Fault, seconds: f64, result: crate::Result<Outcome>) -> Self {
        let (outcome, error) = match result {
            Ok(outcome) => (Some(outcome), None),
            Err(error) => (None, Some(error.to_string())),
        };
        Self { slug: fault.slug, name: fault.name, seconds, outcome, error }
    }
}

/// A run.
#[derive(Debug, Default, serde::Serialize)]
pub struct Report {
    /// In the order in which they were played.
    pub faults: Vec<Entry>,
}

impl Report {
    /// Whether every promise was kept.
    pub fn holds(&self) -> bool {
        self.faults.iter().all(|entry| entry.error.is_none())
    }

    /// For readers.
    pub fn markdown(&self) -> String {
        let mut text = "# Faults\n\n\
            Four clients write single rows through the balancer, two append to shared lists and read them, and all \
            reconnect when something fails; every database is asked to take a write 20 times a second from its own host. \
            Times are in seconds. *Gap*: the longest time between two acknowledged commits. *First error*: from the start \
            of the clients. *Lost*: acknowledged and not there afterwards. *Anomalies*: appends lost, doubled or undead, \
            lists that parted, reads that went back in time. *Adya*: what that checker, which is not ours, finds in the same \
            history. *Two at once*: how long two databases acknowledged writes, and took some that they could not \
            acknowledge.\n\n\
            | fault | gap | first error | rows | lost | in doubt (kept) | appends, reads | anomalies | adya | two at once | \
            complete after | |\n\
            |---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---|\n"
            .to_owned();
        for Entry { name, outcome, error, .. } in &self.faults {
            let row = match (outcome, error) {
                (Some(Outcome { told, workload, appends, probe, complete_after }), _) => {
                    let first =
                        workload.first_error.as_ref().map_or("none".to_owned(), |(when, _)| format!("{when:.2}"));
                    format!(
                        "{:.2} | {first} | {} | {} | {} ({}) | {}, {} | {} | {} | {:.2}, {:.2} | {complete_after:.1} | {told}",
                        workload.longest_gap,
                        workload.acknowledged,
                        workload.lost,
                        workload.in_doubt,
                        workload.in_doubt_kept,
                        appends.acknowledged,
                        appends.reads,
                        appends.anomalies.len(),
                        appends.violations.len(),
                        probe.twofold(Act::Acknowledges),
                        probe.twofold(Act::Takes),
                    )
                }
                (None, error) => {
                    let error = error.as_deref().unwrap_or_default().replace(['\n', '|'], " ");
                    format!(" | | | | | | | | | | **failed**: {error}")
                }
            };
            let _infallible = writeln!(text, "| {name} | {row} |");
        }
        text + &self.spread()
    }

    /// How the gaps of faults that were played more than once are spread.
    fn spread(&self) -> String {
        let mut gaps: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
        for Entry { name, outcome, .. } in &self.faults {
            gaps.entry(name).or_default().extend(outcome.as_ref().map(|outcome| outcome.workload.longest_gap));
        }
        gaps.retain(|_, gaps| gaps.len() > 1);
        if gaps.is_empty() {
            return String::new();
        }
        let mut text = "\n## Gaps by fault\n\nThe last column counts plays by half seconds.\n\n\
            | fault | plays | shortest | median | longest | |\n|---|---:|---:|---:|---:|---|\n"
            .to_owned();
        for (name, mut gaps) in gaps {
            gaps.sort_by(f64::total_cmp);
            let (plays, median) = (gaps.len(), gaps[gaps.len() / 2]);
            let _infallible = writeln!(
                text,
                "| {name} | {plays} | {:.2} | {median:.2} | {:.2} | {} |",
                gaps[0],
                gaps[plays - 1],
                by_half_seconds(&gaps)
            );
        }
        text
    }
}

/// `1.0 to 1.5: 7, 3.0 to 3.5: 1`, of sorted gaps.
fn by_half_seconds(gaps: &[f64]) -> String {
    let half = |gap: &f64| (gap * 2.0).floor() / 2.0;
    let counts = gaps.chunk_by(|one, other| half(one).total_cmp(&half(other)).is_eq());
    let told = counts.map(|gaps| format!("{:.1} to {:.1}: {}", half(&gaps[0]), half(&gaps[0]) + 0.5, gaps.len()));
    told.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_are_counted_by_half_seconds() {
        assert_eq!(by_half_seconds(&[0.4, 1.0, 1.2, 1.49, 3.0]), "0.0 to 0.5: 1, 1.0 to 1.5: 3, 3.0 to 3.5: 1");
    }
}
