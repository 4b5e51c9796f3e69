//! The metrics of the newest backup and the last restore test.

use super::exposition::Exposition;
use crate::context::Context;

pub(super) fn render(out: &mut Exposition, context: &Context) {
    let ended = context.measurements.newest_backup().map_or(0, jiff::Timestamp::as_second);
    out.gauge(
        "pgha_backup_time",
        "When the newest backup ended (Unix time); 0 if unknown. Use max by (scope).",
        Some(ended),
    );
    let Some(last) = context.restore_test.get() else { return };
    let started = last.started.as_second();
    out.gauge("pgha_restore_test_time", "When the last restore test started, in Unix time.", Some(started));
    out.gauge("pgha_restore_test_duration_seconds", "Duration of the last restore test.", Some(last.duration_seconds));
    let passed = u8::from(last.failure.is_none());
    out.gauge("pgha_restore_test_passed", "1 if the last restore test passed.", Some(passed));
    let tests = context.restore_test.per_repository();
    out.gauges(
        "pgha_restore_test_repository_time",
        "When the last restore test of a repository started, in Unix time.",
        "repository",
        tests.iter().filter_map(|test| Some((test.repository?, test.started.as_second()))),
    );
    out.gauges(
        "pgha_restore_test_repository_passed",
        "1 if the last restore test of a repository passed.",
        "repository",
        tests.iter().filter_map(|test| Some((test.repository?, u8::from(test.failure.is_none())))),
    );
}
