//! Reports as the lab writes them are rendered completely, failures included.

use pgha_lab::{
    Error,
    bench::{self, Figures, Rest, SUBJECTS, Side, Usage},
    disturbances,
    faults::PGHA,
    peer::Profile,
    workload::sessions,
};
use serde::Serialize;
use serde_json::json;

use super::{BENCHMARKS, DISTURBANCES, Document, Place, README, Reports, markdown, read, shell};

fn publish(results: impl Serialize) -> anyhow::Result<Vec<(Place, String)>> {
    publish_all([results])
}

fn publish_all(all: impl IntoIterator<Item = impl Serialize>) -> anyhow::Result<Vec<(Place, String)>> {
    let run = json!({
        "command": "cargo xtask bench --times 3", "commit": "abc1234", "date": "2026-01-31",
        "cpu": "Xeon", "cores": 2, "memory_mib": 8192,
    });
    let mut reports = Reports::default();
    for results in all {
        reports.add(&serde_json::to_string(&Document { run: &run, results })?)?;
    }
    reports.sections()
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in\n{text}");
    }
}

fn measured(slug: &str, trials: &[f64], lost: usize) -> bench::Entry {
    let trial = |seconds| Figures {
        seconds,
        trials: vec![seconds],
        surviving: vec![seconds],
        acknowledged: 10,
        lost,
        summary: String::new(),
    };
    let figures = trials.iter().copied().map(trial).reduce(Figures::and);
    let subject = SUBJECTS.iter().find(|subject| subject.slug == slug).unwrap();
    bench::Entry::new(subject, figures.ok_or_else(|| Error::State("no new primary".to_owned())))
}

fn comparison(pgha: Vec<bench::Entry>, patroni: Vec<bench::Entry>) -> bench::Report {
    let usage = Usage { processes: 2, memory: 17.0, cpu: 0.5 };
    let sides = vec![
        Side {
            name: PGHA.name,
            entries: pgha,
            disturbances: vec![],
            rest: Some(Rest { primary: usage, standby: usage }),
        },
        Side { name: Profile::Defaults.name(), entries: patroni, disturbances: vec![], rest: None },
    ];
    bench::Report {
        peer: Some("4.1"),
        sides,
        missing: vec!["the run ended early".to_owned()],
        ..bench::Report::default()
    }
}

#[test]
fn a_benchmark_fills_its_page_and_the_readme() {
    let pgha = vec![
        measured("switchover", &[0.7, 0.4, 0.5], 0),
        measured("blackout", &[9.0, 9.0, 9.0], 0),
        measured("power-on", &[13.0], 0),
    ];
    let patroni =
        vec![measured("switchover", &[5.3], 0), measured("blackout", &[8.0], 0), measured("power-on", &[12.0], 0)];
    let pages = publish(comparison(pgha, patroni)).unwrap();
    let [(BENCHMARKS, page), (README, headline)] = &pages[..] else { panic!("{pages:?}") };
    assert_contains(
        page,
        &[
            "`cargo xtask bench --times 3`",
            "`abc1234`, measured on 2026-01-31",
            "2 CPU cores (Xeon) and 8.0 GiB",
            "3 trials per fault for pgha and 1 trial for Patroni 4.1.\nNone of these measurements lost",
            "| Planned switchover | `switchover` | 0.50 | 0.40–0.70 | 0.50 | 5.30 |\n",
            "| pgha | 2 | 17.0 MiB | 0.50% | 17.0 MiB | 0.50% |",
            "8.00 s against 9.00 s",
            "the run ended early",
        ],
    );
    assert_contains(headline, &["| Planned switchover | 0.5 | 5.3 |\n", "| 9.0 | 8.0 |", "12.00 s against 13.00 s"]);
    assert_eq!(headline.matches(" s against ").count(), 1, "{headline}");
}

#[test]
fn failures_and_lost_rows_of_a_benchmark_are_shown() {
    let pgha = vec![measured("agent-killed", &[], 0), measured("host-frozen", &[2.0], 7)];
    let pages = publish(comparison(pgha, vec![])).unwrap();
    for (_, text) in &pages {
        assert_contains(text, &["| **failed** |", "(**rows lost: 7**)", "rows were lost: 7 (pgha)"]);
    }
    assert_contains(&pages[0].1, &["`agent-killed` failed (pgha):\n\n    no new primary\n"]);
}

#[test]
fn a_later_benchmark_replaces_only_its_own_measurements() {
    let first = comparison(vec![measured("switchover", &[], 0)], vec![measured("switchover", &[5.3], 0)]);
    let pages = publish_all([first, comparison(vec![measured("switchover", &[0.5], 0)], vec![])]).unwrap();
    assert_contains(&pages[0].1, &["`switchover` | 0.50 | 0.50–0.50 | 0.50 | 5.30 |", "Combined with"]);
}

#[test]
fn disturbances_of_separate_reports_fill_only_their_own_table() {
    let report = |side, seconds, ended: Option<usize>| {
        let outcome = ended.map(|ended| disturbances::Outcome {
            sessions: sessions::Report { opened: 4, ended: vec![String::new(); ended], lost: 0, resumed_after: None },
            role_changes: 0,
            restarts: 0,
            write_gap: 5.5,
            resumed_after: 0.5,
            lost: 0,
        });
        let error = outcome.is_none().then(|| "no primary".to_owned());
        let disturbances = vec![disturbances::Entry { slug: "network-out".to_owned(), seconds, outcome, error }];
        bench::Report {
            peer: Some("4.1"),
            sides: vec![Side { disturbances, ..Side::new(side) }],
            ..bench::Report::default()
        }
    };
    let pages = publish_all([
        report(Profile::Tightest.name(), 5, Some(2)),
        report(PGHA.name, 5, Some(4)),
        report(PGHA.name, 5, Some(0)),
        report(PGHA.name, 10, None),
    ])
    .unwrap();
    let [(DISTURBANCES, page)] = &pages[..] else { panic!("{pages:?}") };
    let row = "| 5 s | 0 / 0 / 5.5 (0.5) | **2 / 0** / 5.5 (0.5) |";
    assert_contains(page, &[row, "| 10 s | **failed** |", "for 10 s failed (pgha):\n\n    no primary"]);
}

#[test]
fn other_reports_are_refused() {
    let refusal = |result: anyhow::Result<_>| result.map(drop::<Vec<_>>).unwrap_err().to_string();
    assert_contains(&Reports::default().add(r#"{"faults": []}"#).unwrap_err().to_string(), &["no `run` object"]);
    assert_contains(&refusal(publish(bench::Report::default())), &["--baseline"]);
    assert_contains(&refusal(publish(json!({"faults": [{"slug": "reboot"}]}))), &["not a report of"]);
    assert_contains(&refusal(publish(json!({"seed": 1, "faults": {"faults": []}}))), &["not a report of"]);
}

#[test]
fn only_the_marked_section_of_each_page_is_replaced() {
    for Place { page: name, heading } in [README, BENCHMARKS, DISTURBANCES] {
        let page = read(&shell::root().join(name)).unwrap();
        let first = markdown::replace_section(&page, heading, "first section").unwrap();
        let second = markdown::replace_section(&first, heading, "second section").unwrap();
        assert_eq!(first.split(heading).next(), page.split(heading).next());
        assert_eq!(second, first.replace("first section", "second section"));
        assert_eq!((second.lines().next(), second.lines().last()), (page.lines().next(), page.lines().last()));
    }
    assert!(markdown::replace_section("# No markers", "# No", "text").is_err());
}
