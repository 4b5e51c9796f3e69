//! Renders a benchmark report as the results of `docs/benchmarks.md` and the headline table of the README.

use anyhow::{Result, bail};
use pgha_lab::{
    bench::{Figures, Rest, SUBJECTS, Subject},
    faults::PGHA,
    peer::Profile,
};
use serde::Deserialize;

use super::markdown::{self, capitalized, row};
use crate::provenance::Provenance;

/// The faults that the README shows.
const HEADLINE: [&str; 7] = [
    "switchover",
    "postmaster-killed",
    "power-loss",
    "sync-power-loss",
    "zookeeper-leader-lost-with-primary",
    "network-cut",
    "blackout",
];

/// The JSON form of [`pgha_lab::bench::Report`].
#[derive(Default, Deserialize)]
pub(super) struct Results {
    peer: String,
    sides: Vec<Side>,
    missing: Vec<String>,
}

#[derive(Deserialize)]
struct Side {
    name: String,
    entries: Vec<Entry>,
    rest: Option<Rest>,
}

#[derive(Deserialize)]
struct Entry {
    slug: String,
    figures: Option<Figures>,
    error: Option<String>,
}

impl Results {
    /// Adds the measurements of a later run, which replace those of the same side and fault.
    pub(super) fn merge(&mut self, later: Self) {
        self.peer = later.peer;
        self.missing.extend(later.missing);
        for new in later.sides {
            if let Some(side) = self.sides.iter_mut().find(|side| side.name == new.name) {
                side.entries.retain(|old| new.entries.iter().all(|entry| entry.slug != old.slug));
                side.entries.extend(new.entries);
                side.rest = new.rest.or(side.rest.take());
            } else {
                self.sides.push(new);
            }
        }
    }
}

/// A report that compares pgha with Patroni.
pub(super) struct Comparison<'a> {
    results: &'a Results,
    version: &'a str,
    pgha: Column<'a>,
    /// The profiles that were measured.
    patroni: Vec<Column<'a>>,
}

/// A side, unless the run ended before it.
#[derive(Clone, Copy)]
struct Column<'a>(Option<&'a Side>);

impl<'a> Column<'a> {
    fn entry(self, subject: &Subject) -> Option<&'a Entry> {
        self.0?.entries.iter().find(|entry| entry.slug == subject.slug)
    }

    fn figures(self, subject: &Subject) -> Option<&'a Figures> {
        self.entry(subject)?.figures.as_ref()
    }

    /// The median with so many decimals, or why there is none.
    fn median(self, subject: &Subject, decimals: usize) -> String {
        match self.entry(subject).map(|entry| &entry.figures) {
            None => "not run".to_owned(),
            Some(None) => "**failed**".to_owned(),
            Some(Some(Figures { seconds, lost: 0, .. })) => format!("{seconds:.decimals$}"),
            Some(Some(Figures { seconds, lost, .. })) => format!("{seconds:.decimals$} (**rows lost: {lost}**)"),
        }
    }

    fn range(self, subject: &Subject) -> Option<String> {
        let trials = self.figures(subject)?.trials.iter().copied();
        Some(format!("{:.2}–{:.2}", trials.clone().reduce(f64::min)?, trials.reduce(f64::max)?))
    }

    /// Trials per fault.
    fn trials(self) -> String {
        let counts = SUBJECTS.iter().filter_map(|subject| Some(self.figures(subject)?.trials.len()));
        markdown::trials(counts.max().unwrap_or_default())
    }
}

impl<'a> Comparison<'a> {
    pub(super) fn new(results: &'a Results) -> Result<Self> {
        for entry in results.sides.iter().flat_map(|side| &side.entries) {
            if SUBJECTS.iter().all(|subject| subject.slug != entry.slug) {
                bail!("this version has no benchmark `{}`; repeat the run", entry.slug);
            }
        }
        let column = |name: &str| Column(results.sides.iter().find(|side| side.name == name));
        let patroni = [Profile::Defaults, Profile::Tightest].map(|profile| column(profile.name()));
        let patroni = patroni.into_iter().filter(|column| column.0.is_some()).collect();
        Ok(Self { results, version: &results.peer, pgha: column(PGHA.name), patroni })
    }

    /// The generated section of `docs/benchmarks.md`.
    pub(super) fn page(&self, runs: &str) -> String {
        let mut text = format!(
            "{runs}\n\n### Write outage\n\nTimes are in seconds, from {} per fault for pgha and {} for Patroni {}.\n{}\n\n{}",
            self.pgha.trials(),
            self.patroni_trials(),
            self.version,
            self.durability(),
            self.header(
                "| Fault | Name for `--only` | pgha, median | pgha, range | pgha, surviving balancer |",
                "|---|---|---:|---:|---:|"
            ),
        );
        for subject in SUBJECTS.iter().filter(|subject| self.pgha.entry(subject).is_some()) {
            let (name, slug) = (capitalized(subject.name), format!("`{}`", subject.slug));
            let (median, range) = (self.pgha.median(subject, 2), self.pgha.range(subject).unwrap_or_default());
            let surviving = self.pgha.figures(subject).and_then(|it| pgha_lab::median(it.surviving.iter().copied()));
            let surviving = surviving.map(|seconds| format!("{seconds:.2}")).unwrap_or_default();
            text += &self.row(&[&name, &slug, &median, &range, &surviving], subject, 2);
        }
        text + &self.where_patroni_is_as_fast(SUBJECTS.iter(), "here") + &self.failures() + &self.resources()
    }

    /// The generated section of the README.
    pub(super) fn headline(&self, run: &Provenance) -> String {
        let mut text = format!(
            "Write outage in seconds for libpq with the printed connection string, on the cluster above. The failing host holds the\n\
             virtual IP, and all hosts share {}. The median of {} for pgha, and\n{} for Patroni {}. {}\n\n{}",
            run.cores(),
            self.pgha.trials(),
            self.patroni_trials(),
            self.version,
            self.durability(),
            self.header("| Fault | pgha |", "|---|---:|"),
        );
        // A fault in which pgha failed or lost rows is always shown.
        let is_bad = |entry: &Entry| entry.figures.as_ref().is_none_or(|figures| figures.lost > 0);
        let is_shown = |it: &&Subject| HEADLINE.contains(&it.slug) || self.pgha.entry(it).is_some_and(is_bad);
        for subject in SUBJECTS.iter().filter(is_shown) {
            text += &self.row(&[&capitalized(subject.name), &self.pgha.median(subject, 1)], subject, 1);
        }
        text + &self.where_patroni_is_as_fast(SUBJECTS.iter().filter(|it| !is_shown(it)), "outside this table")
    }

    /// The first two lines of a table, with Patroni's columns after the given ones.
    fn header(&self, names: &str, line: &str) -> String {
        let patroni: String = self.patroni.iter().filter_map(|it| Some(format!(" {} |", it.0?.name))).collect();
        format!("{names}{patroni}\n{line}{}\n", "---:|".repeat(self.patroni.len()))
    }

    /// Patroni's medians follow the given cells.
    fn row(&self, cells: &[&str], subject: &Subject, decimals: usize) -> String {
        let patroni: Vec<String> = self.patroni.iter().map(|column| column.median(subject, decimals)).collect();
        row(&cells.iter().copied().chain(patroni.iter().map(String::as_str)).collect::<Vec<_>>())
    }

    /// Trials per fault for Patroni.
    fn patroni_trials(&self) -> String {
        self.patroni.first().unwrap_or(&Column(None)).trials()
    }

    /// Whether rows were lost. A failed trial ends before the rows are counted.
    fn durability(&self) -> String {
        let lost = |side: &Side| {
            let rows: usize = side.entries.iter().filter_map(|entry| Some(entry.figures.as_ref()?.lost)).sum();
            (rows > 0).then(|| format!("{rows} ({})", side.name))
        };
        let lost: Vec<_> = self.results.sides.iter().filter_map(lost).collect();
        if lost.is_empty() {
            "None of these measurements lost an acknowledged row.".to_owned()
        } else {
            format!("**Acknowledged rows were lost: {}.**", lost.join(", "))
        }
    }

    /// A paragraph with those of `subjects` in which either profile of Patroni matched or beat pgha's median, if there are any.
    fn where_patroni_is_as_fast<'s>(&self, subjects: impl Iterator<Item = &'s Subject>, place: &str) -> String {
        let compare = |subject: &Subject| {
            let pgha = self.pgha.figures(subject)?.seconds;
            let patroni = self.patroni.iter().filter_map(|it| Some(it.figures(subject)?.seconds)).reduce(f64::min)?;
            (patroni <= pgha).then(|| format!("- {}: {patroni:.2} s against {pgha:.2} s\n", capitalized(subject.name)))
        };
        let cases: String = subjects.filter_map(compare).collect();
        if cases.is_empty() {
            cases
        } else {
            format!("\nPatroni's better result matched or beat pgha's {place}:\n\n{cases}")
        }
    }

    /// The error of each failed trial, and why anything else is missing.
    fn failures(&self) -> String {
        let mut text = String::new();
        for side in &self.results.sides {
            for Entry { slug, error, .. } in &side.entries {
                let label = format!("`{slug}` failed ({})", side.name);
                text.extend(error.as_deref().map(|error| markdown::error(&label, error)));
            }
        }
        text.extend(self.results.missing.iter().map(|why| markdown::error("Not measured", why)));
        text
    }

    fn resources(&self) -> String {
        let mut text = "\n### Resource use\n\n\
            Resident memory, and CPU use in percent of one core, of an idle cluster over one minute.\n\n\
            | | Processes | Primary: memory | Primary: CPU | Standby: memory | Standby: CPU |\n\
            |---|---:|---:|---:|---:|---:|\n"
            .to_owned();
        for Side { name, rest, .. } in &self.results.sides {
            text += &match rest {
                Some(Rest { primary, standby }) => format!(
                    "| {name} | {} | {:.1} MiB | {:.2}% | {:.1} MiB | {:.2}% |\n",
                    primary.processes, primary.memory, primary.cpu, standby.memory, standby.cpu
                ),
                None => row(&[name, "not measured", "", "", "", ""]),
            };
        }
        text
    }
}
