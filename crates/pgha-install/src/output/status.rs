//! The report of `pgha-install status`, as data and as text.

use std::collections::BTreeMap;

use pgha_core::restore::TestResult;
use pgha_core::wire::rest::FindingView;
use serde::Serialize;

use super::measurements::{self, SavedMeasurements};
use super::restore::{self, SideCopy};

/// The state of one host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, schemars::JsonSchema)]
pub struct HostStatus {
    /// The host's name.
    pub host: String,
    /// Its zone in the inventory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Whether the host is reachable. If not, the following fields are empty.
    pub answers: bool,
    /// The state of each role that has one, by column name; `None` if the host lacks the role.
    #[serde(flatten)]
    pub states: BTreeMap<&'static str, Option<&'static str>>,
    /// Whether one of these states needs attention.
    #[serde(skip)]
    pub has_unhealthy_state: bool,
    /// Units that should be running but are not.
    pub stopped: Vec<&'static str>,
    /// The number of differences from the inventory.
    pub differences: usize,
    /// The package version of each role that reports one, by column name.
    #[serde(flatten)]
    pub versions: BTreeMap<&'static str, Option<String>>,
    /// The date on which its first certificate expires.
    pub certified_until: Option<String>,
    /// Its agent's findings that endanger a recovery or stop applications.
    pub findings: Vec<FindingView>,
}

/// An earlier run that made changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, schemars::JsonSchema)]
pub struct RunRecord {
    /// When it started to apply changes.
    pub at: String,
    /// The operator, as `USER@HOST`.
    pub by: String,
    /// The subcommand.
    pub verb: String,
    /// The number of planned changes.
    pub changes: usize,
    /// The number of hosts that recorded it.
    pub hosts: usize,
}

/// The whole report: hosts, latest backup and restore test, side copies, recent runs and measurements.
pub(super) fn render(
    hosts: &[HostStatus],
    measured: Option<&SavedMeasurements>,
    last_backup: Option<&str>,
    runs: &[RunRecord],
    restore_tests: &[TestResult],
    copies: &[SideCopy],
) -> String {
    let mut text = table(hosts);
    if let Some(began) = last_backup {
        text.push_str(&format!("\n\nThe latest backup started at {began} (archive host time)."));
    }
    for test in restore_tests {
        text.push_str(&format!("\n{}", restore::render_test(test)));
    }
    if restore_tests.is_empty() && last_backup.is_some() {
        text.push_str("\nNo restore test yet: run `pgha-install restore --test`.");
    }
    for copy in copies {
        text.push_str(&format!("\n{}", copy.render()));
    }
    if !runs.is_empty() {
        text.push_str("\n\nRecent runs that made changes:");
    }
    for RunRecord { at, by, verb, changes, hosts } in runs {
        let [changes_s, hosts_s] = [changes, hosts].map(|count| if *count == 1 { "" } else { "s" });
        text.push_str(&format!("\n  {at}  {by}  {verb}: {changes} change{changes_s} on {hosts} host{hosts_s}"));
    }
    match measured {
        Some(survey) => {
            text.push_str(&format!("\n\nMeasured by `pgha-install check` ({:.0}):", survey.at));
            for (host, seen) in &survey.hosts {
                text.push_str(&format!("\n  {}", measurements::render(host, seen)));
            }
        }
        None => text.push_str("\n\nNo measurements yet: run `pgha-install check`."),
    }
    text
}

/// The hosts as a table, followed by their findings.
pub fn table(hosts: &[HostStatus]) -> String {
    let rows: Vec<Vec<String>> = hosts.first().map(headings).into_iter().chain(hosts.iter().map(row)).collect();
    let width = |column: usize| rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count()).max();
    let line = |row: &Vec<String>| {
        let widths = (0..).map_while(width);
        let cells: Vec<String> = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        cells.join("  ").trim_end().to_owned()
    };
    let findings = hosts.iter().flat_map(|HostStatus { host, findings, .. }| {
        findings.iter().map(move |it| format!("\n{host}: {}: {}\n  {}", it.code, it.text, it.advice))
    });
    rows.iter().map(line).chain(findings).collect::<Vec<_>>().join("\n")
}

fn headings(host: &HostStatus) -> Vec<String> {
    let (states, versions) = (host.states.keys().copied(), host.versions.keys().copied());
    let zone = host.zone.is_some().then_some("zone");
    let names =
        ["host"].into_iter().chain(zone).chain(states).chain(["services", "inventory", "certificates"]).chain(versions);
    names.map(str::to_uppercase).collect()
}

fn row(host: &HostStatus) -> Vec<String> {
    let cell = |text: Option<&str>| if host.answers { text.unwrap_or("-") } else { "?" }.to_owned();
    let services = match host.stopped.as_slice() {
        _ if !host.answers => "unreachable".to_owned(),
        [] => "running".to_owned(),
        stopped => format!("stopped: {}", stopped.join(", ")),
    };
    let differences = match host.differences {
        0 => "up to date".to_owned(),
        1 => "1 difference".to_owned(),
        more => format!("{more} differences"),
    };
    let until = host.certified_until.as_ref().map(|day| format!("until {day}"));
    let mut row = vec![host.host.clone()];
    row.extend(host.zone.clone());
    row.extend(host.states.values().map(|state| cell(*state)));
    row.extend([services, cell(Some(&differences)), cell(until.as_deref())]);
    row.extend(host.versions.values().map(|version| cell(version.as_deref())));
    row
}
