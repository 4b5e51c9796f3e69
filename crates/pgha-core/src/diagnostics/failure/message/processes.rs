//! Finds the errors of the WAL receiver and the archive command in the server log.

use super::log_entry::{SEVERITIES, describe, entries, split};
use super::program::program_error;
use crate::diagnostics::failure::cause::Failure;
use crate::diagnostics::failure::class::{Class, classify};

/// Why a WAL receiver exited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WalReceiverError {
    /// The `log_line_prefix`, usually a time and a PID, which distinguishes a new error from an old one.
    pub prefix: String,
    /// The error.
    pub failure: Failure,
}

/// Why the upstream does not let a standby use its replication slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SlotError {
    /// It does not exist.
    Missing,
    /// Another client streams from it.
    Active,
    /// It is invalidated (PostgreSQL 18 and later).
    Invalidated,
}

impl SlotError {
    /// Recognizes it in the error of a WAL receiver.
    pub fn of(message: &str) -> Option<Self> {
        [("does not exist", Self::Missing), ("is active", Self::Active), ("can no longer access", Self::Invalidated)]
            .into_iter()
            .find_map(|(words, error)| {
                (message.contains("replication slot") && message.contains(words)).then_some(error)
            })
    }
}

/// How the errors of a walreceiver begin (walreceiver.c and libpqwalreceiver.c).
const WALRECEIVER_ERRORS: &[&str] = &[
    "could not connect to the primary server",
    // The same since PostgreSQL 18, which names the standby first.
    "streaming replication receiver ",
    "could not receive database system identifier and timeline ID from the primary server",
    "could not receive timeline history file from the primary server",
    "could not start WAL streaming",
    "could not receive data from WAL stream",
    "could not send data to WAL stream",
    "could not send end-of-streaming message to primary",
    "invalid response from primary server",
    "invalid WAL message received from primary",
    "database system identifier differs between the primary and standby",
    "highest timeline ",
    "terminating walreceiver due to timeout",
];

/// These make earlier errors obsolete: streaming has started, or the upstream has changed.
const NEW_ATTEMPT: [&str; 2] = ["started streaming WAL from primary", "parameter \"primary_conninfo\" changed"];

/// The WAL that the standby needs next is missing on the upstream, or not in its history (walsender.c).
const WAL_UNAVAILABLE: [&str; 5] = [
    "has already been removed",
    "is not in this server's history",
    "is ahead of the WAL flush position",
    "is behind recovery timeline",
    "identifier differs",
];

/// Why a standby is not streaming; `None` if its log has no error since it last streamed.
pub fn walreceiver_error(log: &str) -> Option<WalReceiverError> {
    let entries = entries(log);
    let begins = |message: &str, signs: &[&str]| signs.iter().any(|sign| message.starts_with(sign));
    let since = entries.iter().rposition(|it| begins(&it.message, &NEW_ATTEMPT)).map_or(0, |at| at + 1);
    let is_its =
        |severity: &str, message: &str| ["FATAL", "ERROR"].contains(&severity) && begins(message, WALRECEIVER_ERRORS);
    let last = entries[since..].iter().rev().find(|it| is_its(it.severity, &it.message))?;
    let failure = Failure::new(class(&last.message), describe(last));
    Some(WalReceiverError { prefix: last.prefix.to_owned(), failure })
}

/// The class depends on the error that the upstream or the network returned.
fn class(message: &str) -> Class {
    let cause = message.split_once(": ").map_or(message, |(_, cause)| cause);
    if WAL_UNAVAILABLE.iter().any(|sign| message.contains(sign)) {
        Class::Data
    } else if SlotError::of(cause).is_some() {
        Class::Refused
    } else if message.contains("due to timeout") {
        Class::Unreachable
    } else {
        classify(cause).unwrap_or_default()
    }
}

/// Why archiving fails: the output of the archive command before the server logged its failure (`shell_archive_file`).
pub fn archive_command_error(log: &str) -> Option<String> {
    let lines: Vec<&str> = log.lines().collect();
    let message = |line: &&str| {
        let (_, message) = ["LOG", "FATAL"].iter().find_map(|severity| split(line, severity))?;
        message.starts_with("archive command ").then(|| message.to_owned())
    };
    let (end, message) = lines.iter().enumerate().rev().find_map(|(at, line)| Some((at, message(line)?)))?;
    let is_printed = |line: &&&str| SEVERITIES.iter().all(|severity| split(line, severity).is_none());
    let mut printed: Vec<String> =
        lines[..end].iter().rev().take_while(is_printed).map(|line| with_tab_indent(line)).collect();
    printed.reverse();
    // Skips continuation lines of the previous entry.
    let printed = printed.into_iter().skip_while(|line| line.starts_with('\t')).collect::<Vec<_>>().join("\n");
    Some(if printed.trim().is_empty() { message } else { program_error(&printed) })
}

/// pgBackRest indents continuation lines with spaces, and PostgreSQL's programs with a tab.
fn with_tab_indent(line: &str) -> String {
    if line.starts_with("  ") { format!("\t{}", line.trim_start()) } else { line.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What PostgreSQL 15.18 has printed, behind the time and the process.
    const STREAMS: &[(&str, Class, &str)] = &[
        (
            r#"could not start WAL streaming: ERROR:  replication slot "s" does not exist"#,
            Class::Refused,
            r#"FATAL: could not start WAL streaming: ERROR:  replication slot "s" does not exist"#,
        ),
        (
            r#"could not connect to the primary server: connection to server at "127.0.0.1", port 47110 failed: FATAL:  password authentication failed for user "r""#,
            Class::Refused,
            r#"FATAL: could not connect to the primary server: connection to server at "127.0.0.1", port 47110 failed: FATAL:  password authentication failed for user "r""#,
        ),
        (
            r#"could not connect to the primary server: connection to server at "127.0.0.1", port 47110 failed: FATAL:  no pg_hba.conf entry for replication connection from host "127.0.0.1", user "r", no encryption"#,
            Class::Refused,
            r#"FATAL: could not connect to the primary server: connection to server at "127.0.0.1", port 47110 failed: FATAL:  no pg_hba.conf entry for replication connection from host "127.0.0.1", user "r", no encryption"#,
        ),
        (
            r#"could not connect to the primary server: connection to server at "127.0.0.1", port 47110 failed: FATAL:  number of requested standby connections exceeds max_wal_senders (currently 1)"#,
            Class::Crowded,
            r#"FATAL: could not connect to the primary server: connection to server at "127.0.0.1", port 47110 failed: FATAL:  number of requested standby connections exceeds max_wal_senders (currently 1)"#,
        ),
        (
            "could not connect to the primary server: connection to server at \"127.0.0.1\", port 47110 failed: Connection refused\n\t\tIs the server running on that host and accepting TCP/IP connections?",
            Class::Unreachable,
            r#"FATAL: could not connect to the primary server: connection to server at "127.0.0.1", port 47110 failed: Connection refused Is the server running on that host and accepting TCP/IP connections?"#,
        ),
        (
            "could not receive data from WAL stream: FATAL:  terminating connection due to administrator command",
            Class::Unreachable,
            "FATAL: could not receive data from WAL stream: FATAL:  terminating connection due to administrator command",
        ),
        (
            "could not receive data from WAL stream: ERROR:  requested WAL segment 000000010000000000000003 has already been removed",
            Class::Data,
            "FATAL: could not receive data from WAL stream: ERROR:  requested WAL segment 000000010000000000000003 has already been removed",
        ),
        (
            "highest timeline 1 of the primary is behind recovery timeline 2",
            Class::Data,
            "FATAL: highest timeline 1 of the primary is behind recovery timeline 2",
        ),
        // PostgreSQL 18.
        (
            r#"streaming replication receiver "a" could not connect to the primary server: connection to server at "127.0.0.1", port 47110 failed: FATAL:  number of requested standby connections exceeds "max_wal_senders" (currently 1)"#,
            Class::Crowded,
            r#"FATAL: streaming replication receiver "a" could not connect to the primary server: connection to server at "127.0.0.1", port 47110 failed: FATAL:  number of requested standby connections exceeds "max_wal_senders" (currently 1)"#,
        ),
        ("terminating walreceiver due to timeout", Class::Unreachable, "FATAL: terminating walreceiver due to timeout"),
    ];

    #[test]
    fn a_walreceiver_says_why_it_has_ended() {
        for (message, class, why) in STREAMS {
            let log = format!(
                "2026-12-18 15:11:33.083 UTC [23620] LOG:  started streaming WAL from primary at 0/3000000 on timeline 1\n\
                 2026-12-18 15:11:35.667 UTC [23645] FATAL:  {message}\n\
                 2026-12-18 15:11:35.668 UTC [23650] a@b FATAL:  role \"a\" does not exist\n\
                 2026-12-18 15:11:35.669 UTC [23619] LOG:  waiting for WAL to become available at 0/3000018\n"
            );
            let said = walreceiver_error(&log).unwrap();
            assert_eq!(said.failure, Failure::new(*class, *why));
            assert_eq!(said.prefix, "2026-12-18 15:11:35.667 UTC [23645] ");
            for (what, over) in [
                ("it streams again", "started streaming WAL from primary at 0/3000000 on timeline 1"),
                ("another server is asked", "parameter \"primary_conninfo\" changed to \"host=b\""),
            ] {
                assert_eq!(walreceiver_error(&format!("{log}1 [7] LOG:  {over}\n")), None, "{what}");
            }
        }
    }

    #[test]
    fn an_archive_command_has_printed_why_it_has_failed() {
        let failed = |printed: &str| {
            archive_command_error(&format!(
                "1 [7] WARNING:  archiving write-ahead log file \"1\" failed too many times, will try again later\n\
                 \tgoes on\n{printed}1 [7] LOG:  archive command failed with exit code 1\n\
                 1 [7] DETAIL:  The failed archive command was: cp pg_wal/1 /nosuch/1\n1 [9] LOG:  checkpoint starting: time\n"
            ))
        };
        let says = |printed: &str, why: &str| assert_eq!(failed(printed).as_deref(), Some(why));
        says(
            "cp: cannot create regular file '/nosuch/1': No such file or directory\n",
            "cp: cannot create regular file '/nosuch/1': No such file or directory",
        );
        says(
            "P00  ERROR: [103]: unable to find a valid repository:\n             repo1: [HostConnectError] unable to connect to 'a'\n",
            "pgBackRest: [103]: unable to find a valid repository: repo1: [HostConnectError] unable to connect to 'a'",
        );
        says("", "archive command failed with exit code 1");
        assert_eq!(archive_command_error("1 [7] LOG:  checkpoint starting: time\n"), None);
    }
}
