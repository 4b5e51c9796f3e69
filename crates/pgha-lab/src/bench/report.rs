//! The benchmark's report, as Markdown and JSON.

use std::fmt::Write as _;

use super::{
    disturbance_table::disturbance_table,
    figures::Figures,
    subject::{CROWDS, SUBJECTS, Subject},
    throughput::Throughput,
    usage::{Rest, Usage},
    warm_up::WarmUp,
};
use crate::disturbances;

/// One subject on one side.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Entry {
    /// The subject's name on command lines.
    pub slug: &'static str,
    /// The measurements; `None` if a trial failed.
    pub figures: Option<Figures>,
    /// Why it failed.
    pub error: Option<String>,
}

impl Entry {
    /// A subject that was measured.
    pub fn new(subject: &Subject, result: crate::Result<Figures>) -> Self {
        let (figures, error) = match result {
            Ok(figures) => (Some(figures), None),
            Err(error) => (None, Some(error.to_string())),
        };
        Self { slug: subject.slug, figures, error }
    }
}

/// All measurements of one software with one configuration.
#[derive(Debug, Clone, serde::Serialize)]
pub struct Side {
    /// Its name in reports.
    pub name: &'static str,
    /// In the order in which they ran.
    pub entries: Vec<Entry>,
    /// In the order in which they ran.
    pub disturbances: Vec<disturbances::Entry>,
    /// Its resource use when idle.
    pub rest: Option<Rest>,
}

impl Side {
    /// Nothing is measured yet.
    pub fn new(name: &'static str) -> Self {
        Self { name, entries: Vec::new(), disturbances: Vec::new(), rest: None }
    }

    /// Whether all of it could be measured, nothing was lost, and the disturbances were ridden out.
    pub fn holds(&self) -> bool {
        self.entries.iter().all(|entry| entry.figures.as_ref().is_some_and(|figures| figures.lost == 0))
            && self.disturbances.iter().all(disturbances::Entry::holds)
    }

    fn entry(&self, slug: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.slug == slug)
    }
}

/// The comparison.
#[derive(Debug, Default, serde::Serialize)]
pub struct Report {
    /// The version of Patroni; `None` if two builds of pgha are compared.
    pub peer: Option<&'static str>,
    /// The ratios are relative to the first.
    pub sides: Vec<Side>,
    /// Measured only against a baseline.
    pub throughput: Option<Throughput>,
    /// The time until full throughput, by the side's name.
    pub warm_up: Vec<(&'static str, WarmUp)>,
    /// Why a side, or part of it, is missing.
    pub missing: Vec<String>,
}

impl Report {
    /// The report as Markdown.
    pub fn markdown(&self) -> String {
        let mut text = "# Comparison\n\n".to_owned();
        if let Some(peer) = self.peer.filter(|_| self.sides.len() > 1) {
            let _infallible = writeln!(text, "Compared with Patroni {peer}.\n");
        }
        for missing in &self.missing {
            let _infallible = writeln!(text, "{missing}\n");
        }
        self.faults(&mut text);
        let sides: Vec<_> = self.sides.iter().map(|side| (side.name, &side.disturbances[..])).collect();
        text += &disturbance_table(&sides);
        text.extend(self.throughput.as_ref().map(Throughput::markdown));
        text += &WarmUp::markdown(&self.warm_up);
        self.resources(&mut text);
        text
    }

    fn faults(&self, text: &mut String) {
        if self.sides.iter().all(|side| side.entries.is_empty()) {
            return;
        }
        *text += "Two libpq clients insert rows through the virtual IP, over an open and over new connections. The figures are the \
            write outage in seconds: the longest interval between two acknowledged commits of one client, from before the fault until the cluster is \
            healthy again. Ratios are relative to the first column. *Lost*: acknowledged rows that are missing afterwards, \
            for each column.\n\n";
        let mut header = "| fault |".to_owned();
        let mut line = "|---|".to_owned();
        for (number, side) in self.sides.iter().enumerate() {
            header += &format!(" {}, s |", side.name);
            line += "---:|";
            if number > 0 {
                header += " ratio |";
                line += "---:|";
            }
        }
        *text += &format!("{header} lost |\n{line}---:|\n");
        let mut failures = Vec::new();
        for Subject { slug, name, .. } in &SUBJECTS {
            let entries: Vec<_> = self.sides.iter().map(|side| side.entry(slug)).collect();
            if entries.iter().all(Option::is_none) {
                continue;
            }
            let figures: Vec<_> = entries.iter().map(|entry| entry.and_then(|entry| entry.figures.as_ref())).collect();
            let seconds = |side: usize| figures.get(side)?.map(|figures| figures.seconds);
            let mut row = format!("| {name} |");
            for number in 0..figures.len() {
                row += &seconds(number).map_or(" – |".to_owned(), |seconds| format!(" {seconds:.2} |"));
                if number > 0 {
                    let ratio = ratio(seconds(number), seconds(0));
                    row += &ratio.map_or(" – |".to_owned(), |ratio| format!(" {ratio:.1} |"));
                }
            }
            for (side, entry) in self.sides.iter().zip(&entries) {
                if let Some(error) = entry.and_then(|entry| entry.error.as_ref()) {
                    failures.push(format!("{}, {name}: {}", side.name, error.replace('\n', " ")));
                }
            }
            let lost =
                figures.iter().map(|figures| figures.map_or("–".to_owned(), |figures| figures.lost.to_string()));
            *text += &format!("{row} {} |\n", lost.collect::<Vec<_>>().join(", "));
        }
        for side in &self.sides {
            let [few, many] = CROWDS.map(|slug| Some(side.entry(slug)?.figures.as_ref()?.seconds));
            let sentence =
                |ratio: f64| format!("\n{}: ten times the connections give {ratio:.1} times the outage.\n", side.name);
            text.extend(ratio(many, few).map(sentence));
        }
        for failure in failures {
            *text += &format!("\n**Not measured**: {failure}\n");
        }
    }

    fn resources(&self, text: &mut String) {
        if self.sides.iter().all(|side| side.rest.is_none()) {
            return;
        }
        *text += "\nResident memory, and CPU use in percent of one core, of an idle cluster over one minute, without \
                  PostgreSQL and ZooKeeper.\n\n\
                  | | processes | primary: memory, MiB | CPU, % | standby: memory, MiB | CPU, % |\n\
                  |---|---:|---:|---:|---:|---:|\n";
        for Side { name, rest, .. } in &self.sides {
            if let Some(Rest { primary, standby }) = rest {
                let Usage { processes, memory, cpu } = primary;
                *text += &format!(
                    "| {name} | {processes} | {memory:.1} | {cpu:.2} | {:.1} | {:.2} |\n",
                    standby.memory, standby.cpu
                );
            }
        }
    }
}

/// The ratio to the first side, unless that is zero.
fn ratio(seconds: Option<f64>, first: Option<f64>) -> Option<f64> {
    let (seconds, first) = (seconds?, first?);
    (first > 0.0).then_some(seconds / first)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn side(name: &'static str, seconds: f64, lost: usize) -> Side {
        let figures = Figures {
            seconds,
            trials: vec![seconds],
            surviving: vec![],
            acknowledged: 1000,
            lost,
            summary: "db2 took over".to_owned(),
        };
        Side { entries: vec![Entry::new(&SUBJECTS[0], Ok(figures))], ..Side::new(name) }
    }

    #[test]
    fn each_side_is_measured_by_the_first() {
        let report =
            Report { peer: Some("4"), sides: vec![side("pgha", 2.0, 0), side("Patroni", 5.0, 3)], ..Report::default() };
        let text = report.markdown();
        assert!(
            text.contains("| fault | pgha, s | Patroni, s | ratio | lost |\n|---|---:|---:|---:|---:|\n"),
            "{text}"
        );
        assert!(text.contains("| planned switchover | 2.00 | 5.00 | 2.5 | 0, 3 |\n"), "{text}");
        assert!(report.sides[0].holds() && !report.sides[1].holds());
    }

    #[test]
    fn a_comparison_of_two_builds_names_no_peer() {
        let sides = vec![side("baseline", 2.0, 0), side("pgha", 3.0, 0)];
        let text = Report { sides, ..Report::default() }.markdown();
        assert!(text.contains("| planned switchover | 2.00 | 3.00 | 1.5 | 0, 0 |\n"), "{text}");
        assert!(!text.contains("Patroni"), "{text}");
    }

    #[test]
    fn what_is_missing_is_said() {
        let mut other = Side::new("Patroni");
        let error = crate::Error::State("it\nfailed".to_owned());
        other.entries.push(Entry::new(&SUBJECTS[0], Err(error)));
        let missing = vec!["Nothing came.".to_owned()];
        let text = Report { peer: Some("4"), sides: vec![side("pgha", 0.0, 0), other], missing, ..Report::default() }
            .markdown();
        assert!(text.contains("| planned switchover | 0.00 | – | – | 0, – |\n"), "{text}");
        assert!(text.contains("Nothing came.") && text.contains("Patroni, planned switchover: it failed"), "{text}");
    }
}
