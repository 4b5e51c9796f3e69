//! Finds the error that stopped the server in its log.

use super::log_entry::{EXPLANATIONS, Entry, SEVERITIES, describe, entries, split, truncated};

/// Messages with which the postmaster reports the crash of a child process.
const CRASHED: [&str; 2] = ["exited with exit code ", "was terminated by signal "];

/// Messages that show that the server has accepted connections.
const SESSIONS: [&str; 2] = ["connection authorized: ", "disconnection: "];

/// The error that stopped the server, from its log since this start.
///
/// Errors sent to clients, and messages of processes that were asked to terminate, are not causes.
pub(crate) fn server_error(log: &str) -> Option<String> {
    let entries = entries(log);
    child_error(&entries).or_else(|| postmaster_error(&entries)).or_else(|| {
        // Errors from before logging starts, or from a binary that cannot be executed.
        let plain = |line: &&str| !line.trim().is_empty() && !SEVERITIES.iter().any(|it| split(line, it).is_some());
        let lines: Vec<&str> = log.lines().filter(plain).map(str::trim).collect();
        let told =
            lines.iter().position(|line| line.starts_with("postgres: ") || line.contains(": error while loading"));
        let told = told.or_else(|| (entries.is_empty() && !lines.is_empty()).then(|| lines.len().saturating_sub(3)))?;
        Some(truncated(&lines[told..].join(" ")))
    })
}

/// The error of the child process whose crash stopped the postmaster.
fn child_error(entries: &[Entry<'_>]) -> Option<String> {
    let is_crash = |entry: &Entry<'_>| {
        let message = &entry.message;
        entry.severity == "LOG" && message.contains("(PID ") && CRASHED.iter().any(|end| message.contains(end))
    };
    let follows = |entry: &Entry<'_>| entry.message.starts_with("terminating any other active server processes");
    let entries = &entries[..entries.iter().rposition(follows)?];
    let crash = entries.iter().rposition(is_crash)?;
    let message = &entries[crash].message;
    let number = message.split("(PID ").nth(1).and_then(|rest| rest.split(')').next()).unwrap_or_default();
    let is_its = |entry: &&Entry<'_>| {
        matches!(entry.severity, "FATAL" | "PANIC")
            && entry.prefix.split(|letter: char| !letter.is_ascii_digit()).any(|part| part == number)
    };
    let fatal = entries[..crash].iter().rev().find(is_its).or_else(|| {
        // The prefix may lack the PID. During startup, the startup process is the only child.
        let anonymous = entries.iter().all(|it| !it.prefix.bytes().any(|byte| byte.is_ascii_digit()));
        let startup = message.starts_with("startup process") && anonymous;
        entries[..crash].iter().rev().find(|entry| startup && is_own(entry))
    });
    Some(fatal.map_or_else(|| truncated(&message.replace(&format!("(PID {number}) "), "")), describe))
}

/// The postmaster's own error.
fn postmaster_error(entries: &[Entry<'_>]) -> Option<String> {
    let ready = entries.iter().rposition(|entry| entry.message.starts_with("database system is ready to accept"));
    // Only the end of a long log is read.
    let is_session = |entry: &Entry<'_>| SESSIONS.iter().any(|start| entry.message.starts_with(start));
    let ready = ready.or_else(|| entries.iter().position(is_session));
    let fatal = entries.iter().rposition(is_own).filter(|at| ready.is_none_or(|ready| *at > ready))?;
    if ready.is_some() && entries[fatal].severity == "FATAL" {
        // Once the server accepts connections, a FATAL only ends a client's session.
        return None;
    }
    let explains = |entry: &&Entry<'_>| {
        let signs = ["could not", "unrecognized", "invalid", "parameter", "syntax error"];
        entry.severity == "LOG" && signs.iter().any(|sign| entry.message.starts_with(sign))
    };
    let summaries = ["could not create any", "configuration file", "could not load pg_hba.conf", "could not load /"];
    let is_summary = summaries.iter().any(|start| entries[fatal].message.starts_with(start));
    let before = entries[..fatal].iter().rev().take_while(|entry| entry.severity != "FATAL").filter(explains);
    let mut parts: Vec<String> = before.take(if is_summary { EXPLANATIONS } else { 0 }).map(describe).collect();
    parts.reverse();
    parts.push(describe(&entries[fatal]));
    Some(parts.join("; "))
}

/// A fatal error that is neither a requested termination nor a refused connection.
fn is_own(entry: &Entry<'_>) -> bool {
    let told_to = ["terminating ", "the database system is "];
    matches!(entry.severity, "FATAL" | "PANIC") && !told_to.iter().any(|start| entry.message.starts_with(start))
}

/// Whether the log since this start shows a shutdown request.
pub(crate) fn was_shut_down(log: &str) -> bool {
    let told = ["received smart shutdown", "received fast shutdown", "received immediate shutdown"];
    // The checkpointer's message follows those of all sessions, which may have pushed the request out of the lines that are read.
    let is_sign =
        |message: &str| message.trim_end() == "shutting down" || told.iter().any(|it| message.starts_with(it));
    log.lines().any(|line| split(line, "LOG").is_some_and(|(_, message)| is_sign(message)))
}
