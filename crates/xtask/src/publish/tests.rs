//! Reports as the lab writes them are rendered completely, failures included.

use pgha_lab::{
    Error,
    bench::{self, Figures, Rest, SUBJECTS, Side, Usage},
    disturbances,
    faults::{self, Outcome, PGHA},
    peer::Profile,
    workload::{self, append, guarantees, probe, sessions},
};
use serde::Serialize;
use serde_json::json;

use super::{
    BENCHMARKS, DISTURBANCES, Document, FAULTS, MACHINE_FAULTS, Place, README, Reports, markdown, read, shell,
};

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
    bench::Report { peer: Some("4.1"), sides, missing: vec!["the run ended early".to_owned()], throughput: None }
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

fn outcome(summary: &str, longest_gap: f64) -> Outcome {
    let workload = workload::Report {
        acknowledged: 100,
        lost: 0,
        in_doubt: 0,
        in_doubt_kept: 0,
        refused: 0,
        refused_kept: 0,
        longest_gap,
        longest_gap_at: 0.0,
        first_error: None,
        seconds: 9.0,
    };
    let appends = append::Report {
        acknowledged: 10,
        in_doubt: 0,
        in_doubt_kept: 0,
        refused: 0,
        unconnected: 0,
        reads: 0,
        keys: 1,
        anomalies: vec![],
        violations: vec![],
        first_error: None,
        seconds: 9.0,
    };
    let probe = probe::Report { sightings: 1, overlaps: vec![] };
    let guarantees = guarantees::Report { reads: 20, grants: 10, received: 4, ..guarantees::Report::default() };
    Outcome { summary: summary.to_owned(), workload, appends, guarantees, probe, complete_after: 1.0 }
}

#[test]
fn every_fault_is_listed_as_passed_failed_or_not_run() {
    let trial = |slug: &str, result| faults::Entry::new(faults::all().find(|it| it.slug == slug).unwrap(), 1.0, result);
    let faults = vec![
        trial("power-loss", Ok(outcome("db2 took over after 1.0 s", 1.5))),
        trial("agent-killed", Ok(outcome("db1 remained primary", 0.05))),
        trial("flapping", Ok(outcome("db1 remained primary", 5.0))),
        trial("flapping", Ok(outcome("db3 took over", 4.0))),
        trial("watchdog", Ok(outcome("db2 took over", 2.0))),
        trial("reboot", Ok(outcome("db2 took over", 1.0))),
        trial("reboot", Err(Error::Broken("rows were lost:\n3".to_owned()))),
    ];
    let pages = publish(faults::Report { faults }).unwrap();
    let [(FAULTS, page), (MACHINE_FAULTS, machine)] = &pages[..] else { panic!("{pages:?}") };
    assert_contains(
        page,
        &[
            "covered 4 of",
            "5 of 6 trials passed, losing 0 of 500 acknowledged rows.\n",
            "0 of 100 reads were stale, 0 of 50 advisory locks were granted twice, and the consumer alone had 0 of its 20 rows.\n\
             **Failed: `reboot`.**",
            "(`power-loss`) | 1.50 | yes | 0 |",
            "(`agent-killed`) | 0.05 | no | 0 |",
            "(`flapping`) | 5.00 | in 1 of 2 | 0 |",
            "(`reboot`) | **failed** |",
            "`reboot` failed:\n\n    rows were lost:\n    3\n",
        ],
    );
    assert_contains(
        machine,
        &["1 of 1 trial passed", "(`watchdog`) | 2.00 | yes | 0 |", "(`clock-ahead`) | not run |"],
    );
    for fault in faults::all() {
        assert_contains(if fault.machine { machine } else { page }, &[fault.slug, fault.required]);
    }
}

#[test]
fn other_reports_are_refused() {
    let refusal = |result: anyhow::Result<_>| result.map(drop::<Vec<_>>).unwrap_err().to_string();
    assert_contains(&Reports::default().add(r#"{"faults": []}"#).unwrap_err().to_string(), &["no `run` object"]);
    assert_contains(&refusal(publish(bench::Report::default())), &["--baseline"]);
    assert_contains(&refusal(publish(json!({"faults": [{"slug": "gone"}]}))), &["no fault `gone`"]);
    assert_contains(&refusal(publish(json!({"seed": 1, "faults": {"faults": []}}))), &["not a report of"]);
}

#[test]
fn only_the_marked_section_of_each_page_is_replaced() {
    for Place { page: name, heading } in [README, BENCHMARKS, DISTURBANCES, FAULTS, MACHINE_FAULTS] {
        let page = read(&shell::root().join(name)).unwrap();
        let first = markdown::replace_section(&page, heading, "first section").unwrap();
        let second = markdown::replace_section(&first, heading, "second section").unwrap();
        assert_eq!(first.split(heading).next(), page.split(heading).next());
        assert_eq!(second, first.replace("first section", "second section"));
        assert_eq!((second.lines().next(), second.lines().last()), (page.lines().next(), page.lines().last()));
    }
    assert!(markdown::replace_section("# No markers", "# No", "text").is_err());
}
