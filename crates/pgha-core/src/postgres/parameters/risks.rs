//! Valid parameter values that endanger durability, or prevent the diagnosis of a crash.

use crate::postgres::synchronous_commit::SynchronousCommit;

/// The parameters that [`durability_risk`] checks.
pub const WATCHED: &[&str] = &[
    "data_sync_retry",
    "fsync",
    "full_page_writes",
    "ignore_checksum_failure",
    "ignore_invalid_pages",
    "synchronous_commit",
    "wal_receiver_status_interval",
    "wal_receiver_timeout",
    "wal_sender_timeout",
    "zero_damaged_pages",
];

/// How this value of a user's parameter weakens pgha's guarantees, if it does.
pub fn durability_risk(name: &str, value: &str, synchronous: bool) -> Option<&'static str> {
    let zero = value == "0";
    Some(match (name, value) {
        ("fsync", "off") => "a power failure can corrupt the data directory",
        ("full_page_writes", "off") => "a power failure can leave torn pages that recovery cannot repair",
        ("zero_damaged_pages" | "ignore_checksum_failure" | "ignore_invalid_pages", "on") => {
            "data corruption is ignored"
        }
        ("data_sync_retry", "on") => "a write that the disk has lost can be reported as successful",
        ("synchronous_commit", _) if synchronous && SynchronousCommit::parse(value).is_some_and(|it| !it.waits()) => {
            "commits do not wait for a standby, although synchronous_mode is on: a failover can lose them"
        }
        ("wal_receiver_status_interval", _) if zero => {
            "standbys send no status updates, so synchronous commits are blocked"
        }
        ("wal_sender_timeout" | "wal_receiver_timeout", _) if zero => "dead replication connections are not detected",
        _ => return None,
    })
}

/// How this value harms the cluster if all members have it.
pub fn cluster_wide_risk(name: &str, value: &str) -> Option<&'static str> {
    (name == "recovery_min_apply_delay" && value != "0").then_some(
        "every standby is delayed, which slows failovers and commits with remote_apply; set one host's key `delay` instead",
    )
}

/// How this value prevents the diagnosis of a crash, if it does. The agent needs English messages in plain log lines.
pub fn logging_risk(name: &str, value: &str) -> Option<&'static str> {
    let value = value.to_ascii_lowercase();
    let is_english = || ["c", "posix", "en"].iter().any(|begin| value.split(['_', '.', '-']).next() == Some(begin));
    match name {
        "lc_messages" if !value.is_empty() && !is_english() => {
            Some("pgha can diagnose a crash only from an English log; set it for individual roles instead")
        }
        "log_destination" if !value.contains("stderr") => {
            Some("pgha can diagnose a crash only from `stderr`; add that destination")
        }
        "log_min_messages" if ["fatal", "panic"].contains(&value.as_str()) => {
            Some("the log no longer shows why PostgreSQL exited")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_hide_the_cause_of_a_crash_are_known() {
        for (name, plain, silent) in [
            ("lc_messages", &["", "C", "C.UTF-8", "POSIX", "en_US.UTF-8"][..], &["de_DE.UTF-8", "cs_CZ"][..]),
            ("log_destination", &["stderr", "csvlog, STDERR"], &["csvlog", "syslog,jsonlog"]),
            ("log_min_messages", &["debug1", "error", "log"], &["fatal", "panic"]),
        ] {
            assert!(plain.iter().all(|value| logging_risk(name, value).is_none()), "{name}");
            assert!(silent.iter().all(|value| logging_risk(name, value).is_some()), "{name}");
        }
    }

    #[test]
    fn every_watched_setting_has_a_weak_value() {
        for name in WATCHED {
            assert!(["off", "on", "0"].iter().any(|value| durability_risk(name, value, true).is_some()), "{name}");
        }
        assert_eq!(durability_risk("synchronous_commit", "off", false), None);
        for (value, weak) in [("LOCAL", true), ("false", true), ("on", false), ("remote_write", false)] {
            assert_eq!(durability_risk("synchronous_commit", value, true).is_some(), weak, "{value}");
        }
    }
}
