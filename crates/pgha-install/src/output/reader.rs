//! What readers of the event stream have in common.

use crate::commands::measurements::Figures;
use crate::commands::status;
use crate::host::run_log::Past;
use crate::output::event::Event;

/// A reader of events.
pub trait Show: Send {
    /// Takes an event.
    fn event(&mut self, event: &Event);

    /// Leaves the terminal to others, or takes it back.
    fn hush(&mut self, _quiet: bool) {}
}

/// What a host has measured, in one line.
pub(super) fn figures(host: &str, figures: &Figures) -> String {
    let syncs =
        figures.syncs.iter().map(|(disk, millis)| format!("a synchronous write to {disk} takes up to {millis:.1} ms"));
    let mut parts: Vec<String> = syncs.collect();
    let trips = || figures.round_trips.values().copied();
    if let Some(longest) = trips().max_by(f64::total_cmp) {
        let shortest = trips().fold(longest, f64::min);
        parts.push(format!("round trips take {shortest:.2} to {longest:.2} ms"));
    }
    format!("measured: {host}: {}", parts.join("; "))
}

/// How the hosts are, what they remember, and what was measured last.
pub(super) fn status(event: &Event) -> String {
    let Event::Status { hosts, measured, last_backup, runs } = event else { return String::new() };
    let mut text = status::table(hosts);
    if let Some(began) = last_backup {
        text.push_str(&format!("\n\nThe latest backup started at {began} (archive host time)."));
    }
    if !runs.is_empty() {
        text.push_str("\n\nRecent runs that made changes:");
    }
    for Past { at, by, verb, changes, hosts } in runs {
        text.push_str(&format!("\n  {at}  {by}  {verb}: {changes} changes on {hosts} hosts"));
    }
    match measured {
        Some(survey) => {
            text.push_str(&format!("\n\nMeasured by `pgha-install check` ({:.0}):", survey.at));
            for (host, seen) in &survey.hosts {
                text.push_str(&format!("\n  {}", figures(host, seen).trim_start_matches("measured: ")));
            }
        }
        None => text.push_str("\n\nNo measurements yet: run `pgha-install check`."),
    }
    text
}

/// The closing lines of a run.
pub(super) fn closing(changes: usize, milliseconds: u64, next: &[String]) -> String {
    let done = match changes {
        0 => "Nothing to change".to_owned(),
        1 => "1 change made".to_owned(),
        more => format!("{more} changes made"),
    };
    let mut text = format!("{done}; {}.{} s.", milliseconds / 1000, milliseconds % 1000 / 100);
    for line in next {
        text.push('\n');
        text.push_str(line);
    }
    text
}
