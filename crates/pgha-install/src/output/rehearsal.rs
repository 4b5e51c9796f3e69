//! The timing of a major upgrade's rehearsal, as text.

pub(super) fn render(host: &str, pg_upgrade_ms: u64, outage_ms: u64) -> String {
    let seconds = |ms| std::time::Duration::from_millis(ms).as_secs_f64();
    format!("pg_upgrade on {host}: {:.1} s\nexpected outage: {:.1} s", seconds(pg_upgrade_ms), seconds(outage_ms))
}
