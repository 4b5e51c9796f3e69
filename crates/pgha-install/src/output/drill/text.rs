//! The sentences and table cells of a drill's report, and their layout for a terminal.

use super::report::{DrillReport, Fault, FaultResult, Verdict};

pub(super) const COLUMNS: [&str; 6] = ["Fault", "Primary", "Write gap", "Errors", "Rows lost", "Full health after"];

pub(super) fn cells(result: &FaultResult) -> [String; 6] {
    [
        result.fault.title().to_owned(),
        match result.primary_after.as_deref().unwrap_or("none") {
            same if same == result.host => format!("still {same}"),
            other => format!("{} to {other}", result.host),
        },
        format!("{:.2} s", result.write_gap.as_secs_f64()),
        result.errors.to_string(),
        result.rows_lost.map_or_else(|| "unknown".to_owned(), |rows| rows.to_string()),
        result.time_to_health.map_or_else(|| "not reached".to_owned(), |it| format!("{:.1} s", it.as_secs_f64())),
    ]
}

/// The verdict in one sentence.
pub(super) fn headline(report: &DrillReport) -> String {
    let (rows, lost) = (report.rows_acknowledged, report.faults.iter().filter_map(|it| it.rows_lost).sum::<usize>());
    match report.verdict {
        Verdict::Passed => format!("Passed: none of {rows} acknowledged rows was lost, and the cluster recovered."),
        Verdict::Interrupted => "Interrupted: the drill was stopped before its end.".to_owned(),
        Verdict::Failed if lost > 0 => format!("Failed: {lost} of {rows} acknowledged rows were lost."),
        Verdict::Failed if report.faults.iter().any(|result| result.time_to_health.is_none()) => {
            "Failed: the cluster did not return to full health.".to_owned()
        }
        Verdict::Failed => "Failed: a step of the drill could not be carried out.".to_owned(),
    }
}

/// What a reader needs in order to interpret the table.
pub(super) fn notes(report: &DrillReport) -> Vec<String> {
    let mut notes = Vec::new();
    for result in &report.faults {
        notes.extend(result.failure.iter().map(|failure| format!("{}: {failure}", result.fault.title())));
        if result.fault == Fault::IsolatedPrimary {
            notes.push("The time to full health after the isolation counts from its end.".to_owned());
            if result.led_zookeeper {
                notes.push(format!("{} also ran ZooKeeper's leader, so that gap includes an election.", result.host));
            }
        }
    }
    notes.extend(report.problems.iter().cloned());
    notes.push(match &report.final_primary {
        Some(primary) if *primary == report.original_primary => format!("{primary} is the primary, as before."),
        Some(primary) => format!("{primary} is the primary now; before the drill it was {}.", report.original_primary),
        None => "The drill found no primary at its end.".to_owned(),
    });
    notes
}

/// One line, printed as soon as a fault has been measured.
pub(in crate::output) fn render_fault(result: &FaultResult) -> String {
    let [title, primary, gap, _errors, lost, health] = cells(result);
    format!("{title} ({primary}): write gap {gap}, rows lost {lost}, full health {health}")
}

pub(in crate::output) fn render(report: &DrillReport, files: &[String]) -> String {
    let rows: Vec<[String; 6]> =
        [COLUMNS.map(str::to_owned)].into_iter().chain(report.faults.iter().map(cells)).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let cell = |(column, text): (usize, &String)| match (column, width(column)) {
        (0 | 1, width) => format!("  {text:<width$}"),
        (_, width) => format!("  {text:>width$}"),
    };
    let mut lines = vec![String::new()];
    if !report.faults.is_empty() {
        lines.extend(rows.iter().map(|row| row.iter().enumerate().map(cell).collect::<String>()));
        lines.push(String::new());
    }
    lines.push(headline(report));
    lines.extend(notes(report));
    lines.extend((!files.is_empty()).then(|| format!("Report: {}", files.join(", "))));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::super::report::tests::sample;
    use super::*;

    #[test]
    fn the_table_has_a_row_per_fault_and_the_headline_names_the_loss() {
        let mut report = sample();
        (report.verdict, report.faults[2].rows_lost, report.faults[2].time_to_health) =
            (Verdict::Failed, Some(7), None);
        let text = render(&report, &["a.html".to_owned()]);
        for line in [
            "  Fault              Primary     Write gap  Errors  Rows lost  Full health after",
            "  PostgreSQL killed  still db2      0.81 s       1          0              3.1 s",
            "  Primary isolated   db2 to db3     2.40 s       1          7        not reached",
            "Failed: 7 of 3200 acknowledged rows were lost.",
            "Report: a.html",
        ] {
            assert!(text.lines().any(|it| it == line), "{line}\n{text}");
        }
    }
}
