//! The JSON events keep what scripts written against the first release rely on.

use pgha_install::output::Reporter;
use pgha_install::output::event::Event;
use pgha_install::roles::Phase;

#[test]
fn phases_are_also_reported_as_phase_started() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let reporter = Reporter::new(true, &[]);
    reporter.log_to(log.path()).unwrap();
    for stage in Phase::ALL.map(Phase::title).into_iter().chain(["passwords"]) {
        reporter.report(&Event::StageStarted { stage: stage.to_owned() });
    }
    let text = std::fs::read_to_string(log.path()).unwrap();
    let events: Vec<serde_json::Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let released = ["packages and files", "ZooKeeper", "services", "agents", "archive and databases"];
    assert_eq!(events.len(), 2 * released.len() + 1, "{text}");
    for (pair, phase) in events.chunks(2).zip(released) {
        assert_eq!((&pair[0]["event"], &pair[0]["stage"]), (&"stage_started".into(), &phase.into()));
        assert_eq!((&pair[1]["event"], &pair[1]["phase"]), (&"phase_started".into(), &phase.into()));
    }
}
