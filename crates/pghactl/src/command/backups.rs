//! `backups`: the backups, the recovery window of each timeline, and the last restore test.

use bytesize::ByteSize;
use jiff::Timestamp;
use pgha_client::Client;
use pgha_core::restore::{Backup, EarlierVersion, TestResult, Window, format_time};
use pgha_core::wire::rest::Backups;
use serde_json::{Value, json};

use crate::agents::{ask_each, every_agent};
use crate::cli::{self, Prose};
use crate::failure::{Failure, Unanswered};
use crate::screen;
use crate::settings::Settings;
use crate::table::{Column, Table, left, right};

/// `pghactl backups`.
pub(super) async fn backups(settings: &Settings, arguments: &cli::Backups) -> Result<(), Failure> {
    let backups = fetch(&every_agent(settings).await.into_values().collect::<Vec<_>>()).await?;
    Ok(screen::say(&match arguments.format {
        Prose::Json => String::from_utf8_lossy(&backups.render()).into_owned(),
        Prose::Pretty => describe(&backups),
    })?)
}

/// Any member can read the repositories, but only the one that ran the last restore test is sure to know its result.
async fn fetch(agents: &[Client]) -> Result<Backups, Failure> {
    let answers = ask_each(agents, |agent| async move { agent.restore_test().await }).await;
    let (mut present, mut tests, mut unanswered) = (Vec::new(), Vec::new(), Vec::new());
    for (agent, (_, answer)) in agents.iter().zip(answers) {
        match answer {
            Ok(last) => {
                present.push(agent);
                tests.extend(last.restore_tests);
            }
            Err(error) => unanswered.push(error),
        }
    }
    let mut refused = None;
    for agent in present {
        match agent.backups().await {
            Ok(backups) => {
                for Unanswered(why) in unanswered {
                    screen::warn(&why)?;
                }
                return Ok(Backups { restore_tests: TestResult::per_repository(tests), ..backups });
            }
            Err(error) => refused = Some(error),
        }
    }
    Err(refused.map_or(Failure::NoAnswer(unanswered), Failure::from))
}

fn describe(Backups { catalog, restore_tests }: &Backups) -> String {
    let mut all: Vec<_> = catalog.repositories.iter().flat_map(|repository| &repository.backups).collect();
    all.sort_by_key(|backup| backup.ended);
    let mut lines = Vec::new();
    if all.is_empty() {
        lines.push("There is no backup yet; `pghactl backup` takes one.".to_owned());
    } else {
        lines.push(backup_table("Backups", all.iter().copied()));
    }
    lines.extend(window_table("Recovery window", &catalog.windows, "current"));
    for window in &catalog.windows {
        lines.extend(window.gaps.iter().map(|gap| {
            format!("Gap on timeline {}: WAL from {} to {} is missing.", window.timeline, gap.first, gap.last)
        }));
    }
    let damaged = all.iter().filter(|backup| backup.has_page_errors);
    lines.extend(damaged.map(|backup| format!("Backup {} has page checksum errors.", backup.label)));
    for repository in &catalog.repositories {
        lines.extend(
            repository.error.iter().map(|why| format!("Repository {} cannot be read: {why}", repository.number)),
        );
    }
    let stray = catalog.stray_timelines.iter();
    lines.extend(stray.map(|timeline| format!("Timeline {timeline} is not part of the cluster's history.")));
    for EarlierVersion { version, backups, windows } in &catalog.earlier_versions {
        lines.push(backup_table(&format!("Backups of PostgreSQL {version}"), backups.iter()));
        lines.extend(window_table(&format!("Recovery window of PostgreSQL {version}"), windows, "earlier version"));
    }
    lines.extend(restore_tests.iter().map(|test| describe_test(Some(test))));
    lines.extend(restore_tests.is_empty().then(|| describe_test(None)));
    lines.join("\n")
}

fn backup_table<'a>(title: &str, backups: impl Iterator<Item = &'a Backup>) -> String {
    let columns = [left("Label"), right("Repo"), left("Type"), right("TL"), left("Finished")];
    let columns = columns.into_iter().chain(["Seconds", "Database", "Stored"].map(right));
    table(title, columns.collect(), backups.map(backup_row).collect())
}

/// `last` describes the history that no restore has abandoned.
fn window_table(title: &str, windows: &[Window], last: &str) -> Option<String> {
    let rows: Vec<_> = windows.iter().flat_map(|window| window_rows(window, last)).collect();
    (!rows.is_empty()).then(|| table(title, vec![right("TL"), left("From"), left("To"), left("History")], rows))
}

fn table(title: &str, columns: Vec<Column>, rows: Vec<Vec<Value>>) -> String {
    Table { title: Some(title.to_owned()), columns, rows, skip_empty: false, hidden: 0 }.pretty(false)
}

fn backup_row(backup: &Backup) -> Vec<Value> {
    vec![
        json!(backup.label),
        json!(backup.repository),
        json!(backup.kind.as_str()),
        json!(backup.timeline),
        json!(format_time(backup.ended)),
        json!(backup.ended.duration_since(backup.started).as_secs()),
        json!(ByteSize(backup.database_bytes).to_string()),
        json!(ByteSize(backup.stored_bytes).to_string()),
    ]
}

/// One row for each stretch between gaps.
fn window_rows(window: &Window, last: &str) -> impl Iterator<Item = Vec<Value>> {
    let history = window.abandoned.map_or(last.to_owned(), |at| format!("abandoned {}", to_the_second(at)));
    let spans = window.spans.iter();
    spans.map(move |span| {
        vec![json!(window.timeline), json!(format_time(span.from)), json!(format_time(span.to)), json!(history)]
    })
}

fn describe_test(test: Option<&TestResult>) -> String {
    let Some(TestResult { member, started, duration_seconds, repository, backup, failure }) = test else {
        return "Last restore test: none; `pgha-install restore INVENTORY --test` runs one.".to_owned();
    };
    let backup = backup.as_ref().map(|label| format!(", backup {label}")).unwrap_or_default();
    let repository = repository.map(|number| format!(", repo{number}")).unwrap_or_default();
    let run = format!("{} on {member}, {duration_seconds} s{repository}{backup}", to_the_second(*started));
    match failure {
        None => format!("Last restore test: passed ({run})"),
        Some(why) => format!("Last restore test: FAILED ({run}): {why}"),
    }
}

fn to_the_second(at: Timestamp) -> String {
    format_time(Timestamp::from_second(at.as_second()).unwrap_or(at))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_abandoned_timelines_and_a_failed_test_are_shown() {
        let span = |from: u8, to: u8| json!({"from": format!("2027-01-31T{from:02}:00:00Z"), "to": format!("2027-01-31T{to:02}:00:00Z"), "from_lsn": 1, "to_lsn": 2});
        let body = json!({
            "repositories": [
                {"number": 1, "windows": [], "backups": [{
                    "label": "20270131-005900F", "repository": 1, "kind": "full", "timeline": 1,
                    "started": "2027-01-31T00:59:00Z", "ended": "2027-01-31T01:00:00Z", "start_lsn": 1, "stop_lsn": 2,
                    "database_bytes": 2_147_483_648_u64, "stored_bytes": 20_480, "has_page_errors": false}]},
                {"number": 2, "error": "access denied", "windows": [], "backups": []}],
            "windows": [
                {"timeline": 2, "ancestors": [1], "abandoned": "2027-01-31T09:00:00.5Z", "spans": [span(1, 3), span(5, 9)],
                 "gaps": [{"first": "000000020000000000000007", "last": "000000020000000000000008"}]},
                {"timeline": 3, "ancestors": [1], "spans": [span(9, 11)], "gaps": []}],
            "stray_timelines": [],
            "earlier_versions": [
                {"version": 15, "backups": [], "windows": [{"timeline": 7, "ancestors": [], "spans": [span(0, 1)], "gaps": []}]}],
            "restore_tests": [{"member": "db2", "started": "2027-01-31T10:00:00.25Z", "duration_seconds": 42, "failure": "damaged"}],
        });
        let text = describe(&Backups::parse(body.to_string().as_bytes()).unwrap());
        for expected in [
            "| 20270131-005900F |    1 | full |  1 | 2027-01-31 01:00:00+00 |      60 |  2.0 GiB | 20.0 KiB |",
            "|  2 | 2027-01-31 05:00:00+00 | 2027-01-31 09:00:00+00 | abandoned 2027-01-31 09:00:00+00 |",
            "|  3 | 2027-01-31 09:00:00+00 | 2027-01-31 11:00:00+00 | current ",
            "Gap on timeline 2: WAL from 000000020000000000000007 to 000000020000000000000008 is missing.",
            "Recovery window of PostgreSQL 15",
            "|  7 | 2027-01-31 00:00:00+00 | 2027-01-31 01:00:00+00 | earlier version |",
            "Repository 2 cannot be read: access denied",
            "Last restore test: FAILED (2027-01-31 10:00:00+00 on db2, 42 s): damaged",
        ] {
            assert!(text.contains(expected), "`{expected}` is not in:\n{text}");
        }
        assert!(describe(&Backups::default()).starts_with("There is no backup yet"));
    }
}
