//! Renders a report of the fault tests as the results of `docs/internals/faults.md`.

use anyhow::{Result, bail};
use pgha_lab::{
    faults::{self, Fault},
    workload::guarantees,
};
use serde::Deserialize;

use super::markdown::{self, capitalized, row};

/// Each kind of host has its own tables, because an emulator's times cannot be compared with a container's.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Hosts {
    Containers,
    VirtualMachine,
}

impl Hosts {
    fn run(self, fault: &Fault) -> bool {
        fault.machine == (self == Self::VirtualMachine)
    }
}

/// The published keys of the JSON form of [`faults::Report`].
#[derive(Default, Deserialize)]
pub(super) struct Results {
    faults: Vec<Trial>,
}

#[derive(Deserialize)]
struct Trial {
    slug: String,
    outcome: Option<Outcome>,
    error: Option<String>,
}

#[derive(Deserialize)]
struct Outcome {
    #[serde(rename = "told")]
    summary: String,
    workload: Workload,
    guarantees: guarantees::Report,
}

impl Outcome {
    fn lost(&self) -> usize {
        self.workload.lost + self.guarantees.all_lost()
    }
}

#[derive(Deserialize)]
struct Workload {
    acknowledged: usize,
    lost: usize,
    longest_gap: f64,
}

impl Results {
    /// Adds the trials of a later run, which replace those of the same fault.
    pub(super) fn merge(&mut self, later: Self) {
        self.faults.retain(|old| later.faults.iter().all(|trial| trial.slug != old.slug));
        self.faults.extend(later.faults);
    }

    /// Only the trials on these hosts, if there are any.
    pub(super) fn on(mut self, hosts: Hosts) -> Result<Option<Self>> {
        if let Some(unknown) = self.faults.iter().find(|trial| faults::all().all(|fault| fault.slug != trial.slug)) {
            bail!("this version has no fault `{}`; repeat the run", unknown.slug);
        }
        self.faults.retain(|trial| faults::all().any(|fault| fault.slug == trial.slug && hosts.run(fault)));
        Ok((!self.faults.is_empty()).then_some(self))
    }

    /// The generated section of the page.
    pub(super) fn page(&self, hosts: Hosts, runs: &str) -> String {
        let mut text = format!("{runs}\n\n{}\n", self.summary(hosts));
        for (group, members) in faults::GROUPS.into_iter().filter(|(_, all)| all.iter().any(|it| hosts.run(it))) {
            text += &format!(
                "\n### `{group}`\n\n| Fault | Outage, s | Primary changed | Rows lost | Required behavior |\n\
                 |---|---:|---|---:|---|\n"
            );
            text.extend(members.iter().map(|fault| self.row(fault)));
            for trial in members.iter().flat_map(|fault| self.trials(fault)) {
                let label = format!("`{}` failed", trial.slug);
                text.extend(trial.error.as_deref().map(|error| markdown::error(&label, error)));
            }
        }
        text
    }

    fn trials<'a>(&'a self, fault: &'a Fault) -> impl Iterator<Item = &'a Trial> {
        self.faults.iter().filter(|trial| trial.slug == fault.slug)
    }

    fn summary(&self, hosts: Hosts) -> String {
        let passed: Vec<_> = self.faults.iter().filter_map(|trial| trial.outcome.as_ref()).collect();
        let sum = |count: fn(&Outcome) -> usize| passed.iter().copied().map(count).sum::<usize>();
        let failed = self.faults.iter().filter(|trial| trial.outcome.is_none());
        let failed: Vec<_> = failed.map(|trial| format!("`{}`", trial.slug)).collect();
        let mut text = format!(
            "The run covered {} of {} faults. {} of {} passed, losing {} of {} acknowledged rows.\n\
             {} of {} reads were stale, {} of {} advisory locks were granted twice, and the consumer alone had {} of its {} rows.",
            faults::all().filter(|fault| self.trials(fault).next().is_some()).count(),
            faults::all().filter(|fault| hosts.run(fault)).count(),
            passed.len(),
            markdown::trials(self.faults.len()),
            sum(Outcome::lost),
            sum(|it| it.workload.acknowledged + it.guarantees.acknowledged),
            sum(|it| it.guarantees.all_stale()),
            sum(|it| it.guarantees.reads),
            sum(|it| it.guarantees.granted_twice),
            sum(|it| it.guarantees.grants),
            sum(|it| it.guarantees.only_consumer),
            sum(|it| it.guarantees.received),
        );
        if !failed.is_empty() {
            text += &format!("\n**Failed: {}.** The errors follow the tables of their groups.", failed.join(", "));
        }
        text
    }

    fn row(&self, fault: &Fault) -> String {
        let trials: Vec<_> = self.trials(fault).collect();
        let outcomes: Option<Vec<_>> = trials.iter().map(|trial| trial.outcome.as_ref()).collect();
        let without_figures = |why: &str| [why.to_owned(), String::new(), String::new()];
        let [outage, changed, lost] = match outcomes {
            None => without_figures("**failed**"),
            Some(outcomes) if outcomes.is_empty() => without_figures("not run"),
            Some(outcomes) => figures(&outcomes),
        };
        let name = format!("{} (`{}`)", capitalized(fault.name), fault.slug);
        row(&[&name, &outage, &changed, &lost, fault.required])
    }
}

/// The longest outage of a fault's trials, whether the primary changed, and the rows lost.
fn figures(outcomes: &[&Outcome]) -> [String; 3] {
    let outage = outcomes.iter().map(|outcome| outcome.workload.longest_gap).fold(0.0, f64::max);
    let changed = match outcomes.iter().filter(|outcome| faults::reports_new_primary(&outcome.summary)).count() {
        0 => "no".to_owned(),
        count if count == outcomes.len() => "yes".to_owned(),
        count => format!("in {count} of {}", outcomes.len()),
    };
    let lost: usize = outcomes.iter().copied().map(Outcome::lost).sum();
    [format!("{outage:.2}"), changed, lost.to_string()]
}
