//! The report of `pgha-install status`, as data and as text.

use pgha_core::wire::rest::FindingView;
use serde::Serialize;

use super::measurements::{self, Survey};

/// The state of one host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct HostStatus {
    /// The host's name.
    pub host: String,
    /// Whether the host is reachable. If not, the other fields are empty.
    pub answers: bool,
    /// The state of its member, if it has one.
    pub member: Option<&'static str>,
    /// The state of its ZooKeeper server, if it has one.
    pub zookeeper: Option<&'static str>,
    /// Units that should be running but are not.
    pub stopped: Vec<&'static str>,
    /// The number of differences from the inventory.
    pub differences: usize,
    /// The version of the PostgreSQL package, if the host has a member.
    pub postgres: Option<String>,
    /// The date on which its first certificate expires.
    pub certified_until: Option<String>,
    /// Its agent's findings that endanger a recovery.
    pub findings: Vec<FindingView>,
}

/// An earlier run that made changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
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

/// The whole report: hosts, latest backup, recent runs and measurements.
pub(super) fn render(
    hosts: &[HostStatus],
    measured: Option<&Survey>,
    last_backup: Option<&str>,
    runs: &[RunRecord],
) -> String {
    let mut text = table(hosts);
    if let Some(began) = last_backup {
        text.push_str(&format!("\n\nThe latest backup started at {began} (archive host time)."));
    }
    if !runs.is_empty() {
        text.push_str("\n\nRecent runs that made changes:");
    }
    for RunRecord { at, by, verb, changes, hosts } in runs {
        text.push_str(&format!("\n  {at}  {by}  {verb}: {changes} changes on {hosts} hosts"));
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
    let mut rows =
        vec![["HOST", "MEMBER", "ZOOKEEPER", "SERVICES", "INVENTORY", "CERTIFICATES", "POSTGRES"].map(str::to_owned)];
    for host in hosts {
        let or_none = |state: Option<&str>| state.unwrap_or("-").to_owned();
        rows.push(if host.answers {
            let services = if host.stopped.is_empty() {
                "running".to_owned()
            } else {
                format!("stopped: {}", host.stopped.join(", "))
            };
            let differences = match host.differences {
                0 => "up to date".to_owned(),
                1 => "1 difference".to_owned(),
                more => format!("{more} differences"),
            };
            let until = host.certified_until.as_ref().map(|day| format!("until {day}"));
            let (certificates, postgres) = (or_none(until.as_deref()), or_none(host.postgres.as_deref()));
            [
                host.host.clone(),
                or_none(host.member),
                or_none(host.zookeeper),
                services,
                differences,
                certificates,
                postgres,
            ]
        } else {
            [host.host.as_str(), "?", "?", "unreachable", "?", "?", "?"].map(str::to_owned)
        });
    }
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths = [0, 1, 2, 3, 4, 5, 6].map(width);
    let line = |row: &[String; 7]| {
        let cells: Vec<String> = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        cells.join("  ").trim_end().to_owned()
    };
    let findings = hosts.iter().flat_map(|HostStatus { host, findings, .. }| {
        findings.iter().map(move |it| format!("\n{host}: {}: {}\n  {}", it.code, it.text, it.advice))
    });
    rows.iter().map(line).chain(findings).collect::<Vec<_>>().join("\n")
}
