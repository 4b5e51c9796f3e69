//! The report of the fault tests, as Markdown and JSON.

use std::{collections::BTreeMap, fmt::Write as _};

use super::{fault::Fault, outcome::Outcome};
use crate::{median::median, workload::probe::Act};

/// One trial of a fault.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Entry {
    /// The fault's name on command lines.
    pub slug: &'static str,
    /// Its name in reports.
    pub name: &'static str,
    /// How long the trial took, in seconds.
    pub seconds: f64,
    /// The measurements; `None` if the trial failed.
    pub outcome: Option<Outcome>,
    /// Why the trial failed.
    pub error: Option<String>,
}

impl Entry {
    /// Records a finished trial.
    pub fn new(fault: &Fault, seconds: f64, result: crate::Result<Outcome>) -> Self {
        let (outcome, error) = match result {
            Ok(outcome) => (Some(outcome), None),
            Err(error) => (None, Some(error.to_string())),
        };
        Self { slug: fault.slug, name: fault.name, seconds, outcome, error }
    }
}

/// All trials of a run.
#[derive(Debug, Default, serde::Serialize)]
pub struct Report {
    /// In the order in which they ran.
    pub faults: Vec<Entry>,
}

impl Report {
    /// Whether every trial passed.
    pub fn holds(&self) -> bool {
        self.faults.iter().all(|entry| entry.error.is_none())
    }

    /// The report as Markdown.
    pub fn markdown(&self) -> String {
        let mut text = "# Faults\n\n\
            Four clients insert single rows through HAProxy, two append to shared lists and read them, and all reconnect \
            after errors. Further writers are canceled or terminated if their commit waits. Readers and contenders for an \
            advisory lock use the write port and each primary's own port. A probe on each database host attempts a local write 20 times per second. Times are in seconds.\n\n\
            - *Outage*: the longest interval between two acknowledged commits.\n\
            - *First error*: counted from the start of the clients.\n\
            - *Lost*: acknowledged or seen rows that are missing afterwards.\n\
            - *Stale*: reads that lack a row which was acknowledged before they began.\n\
            - *Locks twice*: grants by a former primary after its successor had acknowledged a write and granted the lock.\n\
            - *Only consumer*: rows that the logical consumer received and that are missing afterwards.\n\
            - *Anomalies*: lost or duplicated appends, rejected appends that exist, diverged lists and stale reads.\n\
            - *Adya*: what that independent checker finds in the same history.\n\
            - *Overlap*: how long two servers acknowledged writes, and how long two accepted them.\n\n\
            | fault | outage | first error | rows | lost | stale | locks twice | only consumer | \
            in doubt (committed) | appends, reads | anomalies | adya | overlap | \
            healthy after | |\n\
            |---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---|\n"
            .to_owned();
        for Entry { name, outcome, error, .. } in &self.faults {
            let row = match (outcome, error) {
                (Some(Outcome { summary, workload, appends, guarantees, probe, complete_after }), _) => {
                    let first =
                        workload.first_error.as_ref().map_or("none".to_owned(), |(when, _)| format!("{when:.2}"));
                    format!(
                        "{:.2} | {first} | {} | {} | {} of {} | {} of {} | {} of {} | \
                         {} ({}) | {}, {} | {} | {} | {:.2}, {:.2} | {complete_after:.1} | {summary}",
                        workload.longest_gap,
                        workload.acknowledged + guarantees.acknowledged,
                        workload.lost + guarantees.all_lost(),
                        guarantees.all_stale(),
                        guarantees.reads,
                        guarantees.granted_twice,
                        guarantees.grants,
                        guarantees.only_consumer,
                        guarantees.received,
                        workload.in_doubt,
                        workload.in_doubt_kept,
                        appends.acknowledged,
                        appends.reads,
                        appends.anomalies.len(),
                        appends.violations.len(),
                        probe.longest_overlap(Act::Acknowledges),
                        probe.longest_overlap(Act::Takes),
                    )
                }
                (None, error) => {
                    let error = error.as_deref().unwrap_or_default().replace(['\n', '|'], " ");
                    format!(" | | | | | | | | | | | | | **failed**: {error}")
                }
            };
            let _infallible = writeln!(text, "| {name} | {row} |");
        }
        text + &self.spread()
    }

    /// The distribution of outages for the faults with several trials.
    fn spread(&self) -> String {
        let mut gaps: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
        for Entry { name, outcome, .. } in &self.faults {
            gaps.entry(name).or_default().extend(outcome.as_ref().map(|outcome| outcome.workload.longest_gap));
        }
        gaps.retain(|_, gaps| gaps.len() > 1);
        if gaps.is_empty() {
            return String::new();
        }
        let mut text = "\n## Outages by fault\n\nThe last column counts trials in steps of half a second.\n\n\
            | fault | trials | shortest | median | longest | |\n|---|---:|---:|---:|---:|---|\n"
            .to_owned();
        for (name, mut gaps) in gaps {
            gaps.sort_by(f64::total_cmp);
            let (trials, median) = (gaps.len(), median(gaps.iter().copied()).unwrap_or_default());
            let _infallible = writeln!(
                text,
                "| {name} | {trials} | {:.2} | {median:.2} | {:.2} | {} |",
                gaps[0],
                gaps[trials - 1],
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
    let buckets = counts.map(|gaps| format!("{:.1} to {:.1}: {}", half(&gaps[0]), half(&gaps[0]) + 0.5, gaps.len()));
    buckets.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Error,
        workload::{self, append, guarantees, probe},
    };

    fn outcome(summary: &str, longest_gap: f64) -> Outcome {
        let workload = workload::Report {
            acknowledged: 100,
            lost: 0,
            in_doubt: 0,
            in_doubt_kept: 0,
            refused: 0,
            refused_kept: 0,
            longest_gap,
            longest_gap_at: 0.0,
            first_error: None,
            seconds: 9.0,
        };
        let appends = append::Report {
            acknowledged: 10,
            in_doubt: 0,
            in_doubt_kept: 0,
            refused: 0,
            unconnected: 0,
            reads: 0,
            keys: 1,
            anomalies: vec![],
            violations: vec![],
            first_error: None,
            seconds: 9.0,
        };
        let probe = probe::Report { sightings: 1, overlaps: vec![] };
        let guarantees = guarantees::Report { reads: 20, grants: 10, received: 4, ..guarantees::Report::default() };
        Outcome { summary: summary.to_owned(), workload, appends, guarantees, probe, complete_after: 1.0 }
    }

    #[test]
    fn passed_and_failed_trials_are_listed() {
        let trial = |result| Entry::new(&crate::faults::power::FAULTS[0], 1.0, result);
        let faults = vec![
            trial(Ok(outcome("db2 took over", 1.5))),
            trial(Ok(outcome("db3 took over", 2.5))),
            trial(Err(Error::Broken("rows were lost:\n3".to_owned()))),
        ];
        let report = Report { faults };
        assert!(!report.holds());
        let text = report.markdown();
        for part in [
            "| power loss | 1.50 | none | 100 | 0 | 0 of 20 | 0 of 10 | 0 of 4 |",
            "| db2 took over |\n",
            "**failed**: ",
            "rows were lost: 3 |\n",
            "| power loss | 2 | 1.50 |",
        ] {
            assert!(text.contains(part), "no {part:?} in\n{text}");
        }
    }

    #[test]
    fn gaps_are_counted_by_half_seconds() {
        assert_eq!(by_half_seconds(&[0.4, 1.0, 1.2, 1.49, 3.0]), "0.0 to 0.5: 1, 1.0 to 1.5: 3, 3.0 to 3.5: 1");
    }
}
