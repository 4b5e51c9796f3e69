//! The metrics of the last restore test.

use pgha_core::config::Config;
use pgha_core::restore::TestResult;

/// Nothing before the first test.
pub(super) fn render(config: &Config, last: Option<&TestResult>) -> String {
    let Some(last) = last else { return String::new() };
    let (scope, member) = (&config.cluster, &config.name);
    [
        (
            "pgha_restore_test_time",
            "When the last restore test started, in Unix time.",
            last.started.as_second().to_string(),
        ),
        ("pgha_restore_test_duration_seconds", "Duration of the last restore test.", last.duration_seconds.to_string()),
        (
            "pgha_restore_test_passed",
            "1 if the last restore test passed.",
            u8::from(last.failure.is_none()).to_string(),
        ),
    ]
    .map(|(name, help, value)| {
        format!("# HELP {name} {help}\n# TYPE {name} gauge\n{name}{{scope=\"{scope}\",name=\"{member}\"}} {value}\n")
    })
    .concat()
}
