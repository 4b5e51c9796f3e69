//! The results of a drill, and its verdict. The serialized names are the format of the JSON report.

use std::time::Duration;

use jiff::Timestamp;
use serde::{Serialize, Serializer};

/// What a drill does to the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// A planned change of primary.
    Switchover,
    /// SIGKILL to the primary's postmaster.
    KilledPostgres,
    /// The primary cannot reach the other hosts.
    IsolatedPrimary,
    /// The switchover that restores the original primary.
    Switchback,
}

impl Fault {
    /// Its name in reports.
    pub fn title(self) -> &'static str {
        match self {
            Self::Switchover => "Switchover",
            Self::KilledPostgres => "PostgreSQL killed",
            Self::IsolatedPrimary => "Primary isolated",
            Self::Switchback => "Switchback",
        }
    }

    /// The name of the step that injects it.
    pub fn step(self) -> &'static str {
        match self {
            Self::Switchover => "switch over",
            Self::KilledPostgres => "kill PostgreSQL",
            Self::IsolatedPrimary => "isolate the primary",
            Self::Switchback => "switch back",
        }
    }
}

/// What the writer saw of one fault. Points in time count from the start of the writer.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct FaultResult {
    /// The fault.
    pub fault: Fault,
    /// The primary when it began.
    pub host: String,
    /// The primary afterwards, if there was one.
    pub primary_after: Option<String>,
    /// Whether `host` also ran ZooKeeper's leader.
    pub led_zookeeper: bool,
    /// When the fault began.
    #[serde(rename = "started_seconds", serialize_with = "seconds")]
    #[schemars(with = "f64")]
    pub started: Duration,
    /// When the drill stopped waiting for the recovery.
    #[serde(rename = "ended_seconds", serialize_with = "seconds")]
    #[schemars(with = "f64")]
    pub ended: Duration,
    /// The last acknowledgement before the write gap.
    #[serde(rename = "gap_started_seconds", serialize_with = "seconds")]
    #[schemars(with = "f64")]
    pub gap_started: Duration,
    /// The longest time between two acknowledged commits.
    #[serde(rename = "write_gap_seconds", serialize_with = "seconds")]
    #[schemars(with = "f64")]
    pub write_gap: Duration,
    /// Failed inserts and connection attempts.
    pub errors: usize,
    /// Acknowledged rows that the primary lacked afterwards; `None` if they could not be counted.
    pub rows_lost: Option<usize>,
    /// From the start of the fault, or from the end of an isolation; `None` if health did not return.
    #[serde(rename = "time_to_health_seconds", serialize_with = "optional_seconds")]
    #[schemars(with = "Option<f64>")]
    pub time_to_health: Option<Duration>,
    /// The first step that failed, and why.
    pub failure: Option<String>,
}

impl FaultResult {
    /// Whether the fault was injected, cost no row, and the cluster recovered.
    pub fn passed(&self) -> bool {
        self.rows_lost == Some(0) && self.time_to_health.is_some() && self.failure.is_none()
    }
}

/// The result of a drill as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// Every planned fault has passed.
    Passed,
    /// A fault has failed, or could not be injected.
    Failed,
    /// The operator stopped the drill, and nothing had failed until then.
    Interrupted,
}

impl Verdict {
    /// `is_complete`: every planned fault has a result.
    pub fn of(results: &[FaultResult], is_complete: bool, is_interrupted: bool) -> Self {
        // A refused switchback is incomplete cleanup, and disproves nothing.
        let is_harmless =
            |it: &FaultResult| it.fault == Fault::Switchback && it.rows_lost == Some(0) && it.time_to_health.is_some();
        match results.iter().all(|result| result.passed() || is_harmless(result)) {
            true if is_interrupted => Self::Interrupted,
            true if is_complete => Self::Passed,
            _ => Self::Failed,
        }
    }
}

/// Everything that a drill has measured.
#[derive(Debug, Clone, Serialize, schemars::JsonSchema)]
pub struct DrillReport {
    /// The cluster's name.
    pub cluster: String,
    /// When the writer started.
    pub started: Timestamp,
    /// How long it ran.
    #[serde(rename = "duration_seconds", serialize_with = "seconds")]
    #[schemars(with = "f64")]
    pub duration: Duration,
    /// Whether replication was synchronous.
    pub synchronous: bool,
    /// The overall result.
    pub verdict: Verdict,
    /// The primary before the drill.
    pub original_primary: String,
    /// The primary after it, if there was one.
    pub final_primary: Option<String>,
    /// The faults that were injected, in order.
    pub faults: Vec<FaultResult>,
    /// Why a fault was not injected, and what the cleanup has left.
    pub problems: Vec<String>,
    /// All acknowledged rows.
    pub rows_acknowledged: usize,
    /// The length of the intervals in `rows_per_interval`.
    #[serde(rename = "interval_seconds", serialize_with = "seconds")]
    #[schemars(with = "f64")]
    pub interval: Duration,
    /// The acknowledged rows over time.
    pub rows_per_interval: Vec<u32>,
}

/// With a precision of milliseconds.
fn seconds<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64((duration.as_secs_f64() * 1000.0).round() / 1000.0)
}

#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
fn optional_seconds<S: Serializer>(duration: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    match duration {
        Some(duration) => seconds(duration, serializer),
        None => serializer.serialize_none(),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A passed drill with invented figures.
    pub(in crate::output::drill) fn sample() -> DrillReport {
        let ms = Duration::from_millis;
        let result = |fault, host: &str, after: &str, started, gap, length| FaultResult {
            fault,
            host: host.to_owned(),
            primary_after: Some(after.to_owned()),
            led_zookeeper: fault == Fault::IsolatedPrimary,
            started: ms(started),
            ended: ms(started + length),
            gap_started: ms(started + 200),
            write_gap: ms(gap),
            errors: 1,
            rows_lost: Some(0),
            time_to_health: Some(ms(3100)),
            failure: None,
        };
        let faults = vec![
            result(Fault::Switchover, "db1", "db2", 1400, 620, 5000),
            result(Fault::KilledPostgres, "db2", "db2", 8000, 810, 5000),
            result(Fault::IsolatedPrimary, "db2", "db3", 14_600, 2400, 23_000),
            result(Fault::Switchback, "db3", "db1", 39_000, 600, 5000),
        ];
        let is_gap = |at| faults.iter().any(|it| (it.gap_started..it.gap_started + it.write_gap).contains(&at));
        DrillReport {
            cluster: "main".to_owned(),
            started: Timestamp::UNIX_EPOCH,
            duration: ms(44_400),
            synchronous: true,
            verdict: Verdict::Passed,
            original_primary: "db1".to_owned(),
            final_primary: Some("db1".to_owned()),
            problems: Vec::new(),
            rows_acknowledged: 3200,
            interval: ms(200),
            rows_per_interval: (0..222).map(|at| if is_gap(ms(200) * at) { 0 } else { 15 + at * at % 7 % 3 }).collect(),
            faults,
        }
    }

    #[test]
    fn a_drill_passes_only_if_it_is_complete_loses_nothing_and_recovers() {
        let verdict = |index: usize, change: fn(&mut FaultResult), is_interrupted| {
            let mut faults = sample().faults;
            change(&mut faults[index]);
            Verdict::of(&faults, true, is_interrupted)
        };
        assert_eq!(verdict(0, |_| {}, false), Verdict::Passed);
        assert_eq!(verdict(0, |_| {}, true), Verdict::Interrupted);
        assert_eq!(Verdict::of(&[], false, false), Verdict::Failed);
        for index in 0..4 {
            assert_eq!(verdict(index, |it| it.rows_lost = Some(1), true), Verdict::Failed);
            assert_eq!(verdict(index, |it| it.rows_lost = None, false), Verdict::Failed);
            assert_eq!(verdict(index, |it| it.time_to_health = None, false), Verdict::Failed);
        }
        let refuse = |it: &mut FaultResult| it.failure = Some("refused".to_owned());
        assert_eq!([verdict(0, refuse, false), verdict(3, refuse, false)], [Verdict::Failed, Verdict::Passed]);
    }

    #[test]
    fn durations_are_serialized_as_seconds() {
        let fault = &serde_json::to_value(sample()).unwrap()["faults"][1];
        assert_eq!((&fault["fault"], &fault["write_gap_seconds"]), (&"killed_postgres".into(), &0.81.into()));
        assert_eq!(fault["time_to_health_seconds"], 3.1);
    }
}
