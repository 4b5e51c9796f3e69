//! Shortens a long plan for people: a change that several hosts share appears once, and routine ones are counted.

use std::collections::BTreeSet;

use super::cluster::Plan;
use super::display::Entry;
use crate::output::event::{Event, PlanSummary};
use crate::resource::ChangeKind;

/// A plan with at most this many lines is shown as it is.
const SHORT_PLAN: usize = 30;
/// Up to this many different changes of the hosts, or of the databases, keep all their detail.
const FEW_CHANGES: usize = 12;

/// The event that shows a plan.
pub fn planned(plan: &Plan) -> Event {
    let mut event = Event::planned(plan.changes(), plan);
    if let Event::Planned { text, summary, .. } = &mut event {
        *summary = (text.lines().count() > SHORT_PLAN).then(|| summarize(plan));
    }
    event
}

fn summarize(plan: &Plan) -> PlanSummary {
    let (sections, objects) = (shared_changes(plan), plan.object_entries());
    let mut quiet_steps = BTreeSet::new();
    let mut list = |entries: &[Entry<'_>], among: usize| -> String {
        if among <= FEW_CHANGES {
            return entries.iter().map(ToString::to_string).collect();
        }
        quiet_steps.extend(entries.iter().filter(|it| it.is_routine()).map(|it| it.summary.to_owned()));
        condensed(entries)
    };
    let different = sections.iter().map(|(_, entries)| entries.len()).sum();
    let section =
        |(hosts, entries): &(Vec<&str>, Vec<Entry<'_>>)| format!("{}:\n{}", hosts.join(", "), list(entries, different));
    let hosts: String = sections.iter().map(section).collect();
    let objects = list(&objects, objects.len());
    let hint = if quiet_steps.is_empty() { "" } else { " --verbose lists them all." };
    PlanSummary { text: format!("{}{hint}\n", plan.text(&hosts, &objects)), quiet_steps }
}

/// Each different change once, under the hosts that get it.
fn shared_changes(plan: &Plan) -> Vec<(Vec<&str>, Vec<Entry<'_>>)> {
    let mut changes: Vec<(Entry<'_>, Vec<&str>)> = Vec::new();
    for plan in plan.all() {
        let host = plan.host.as_str();
        for entry in plan.entries() {
            match changes.iter_mut().find(|(other, hosts)| *other == entry && !hosts.contains(&host)) {
                Some((_, hosts)) => hosts.push(host),
                None => changes.push((entry, vec![host])),
            }
        }
    }
    let mut sections: Vec<(Vec<&str>, Vec<Entry<'_>>)> = Vec::new();
    for (entry, hosts) in changes {
        match sections.iter_mut().find(|(others, _)| *others == hosts) {
            Some((_, entries)) => entries.push(entry),
            None => sections.push((hosts, vec![entry])),
        }
    }
    sections
}

impl Entry<'_> {
    /// Whether it neither interrupts nor removes anything.
    fn is_routine(&self) -> bool {
        matches!(self.kind, ChangeKind::Create | ChangeKind::Update) && !self.is_dangerous
    }
}

/// Counts the routine creations by their category, and drops the detail of the other routine changes.
fn condensed(entries: &[Entry<'_>]) -> String {
    let (mut counts, mut listed) = (Vec::<(&str, usize)>::new(), String::new());
    for entry in entries {
        match entry.category.filter(|_| entry.kind == ChangeKind::Create && entry.is_routine()) {
            Some(category) => match counts.iter_mut().find(|(other, _)| *other == category) {
                Some((_, count)) => *count += 1,
                None => counts.push((category, 1)),
            },
            None if entry.is_routine() => listed.push_str(&Entry { detail: &[], ..*entry }.to_string()),
            None => listed.push_str(&entry.to_string()),
        }
    }
    let counts: Vec<String> = counts.iter().map(|(category, count)| format!("{category} ({count})")).collect();
    if counts.is_empty() { listed } else { format!("  + {}\n{listed}", counts.join(", ")) }
}
