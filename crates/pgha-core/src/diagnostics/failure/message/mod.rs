//! Finds the cause in what a program of Postgres has printed, and shortens it to what a person needs.

mod processes;

pub use processes::{Complaint, of_archive_command, of_walreceiver};

/// As much of a message as is told.
const LONGEST: usize = 400;

/// So many messages that explain the last one are told with it.
const EXPLANATIONS: usize = 2;

/// An entry of Postgres' log.
#[derive(Debug, Default)]
struct Entry<'a> {
    /// Whatever `log_line_prefix` puts before it.
    prefix: &'a str,
    severity: &'a str,
    message: String,
    detail: String,
    hint: String,
}

/// The words that begin a line, or go on with it (`error_severity` and `send_message_to_server_log`, elog.c).
const SEVERITIES: [&str; 10] =
    ["LOG", "FATAL", "PANIC", "ERROR", "WARNING", "DETAIL", "HINT", "CONTEXT", "STATEMENT", "LOCATION"];

/// A postmaster that has begun to end after one of its processes has.
const CRASHED: [&str; 2] = ["exited with exit code ", "was terminated by signal "];

/// What Postgres has said about its end, in the log of this one start; `None` where that says nothing.
///
/// What a client was told, and what a process says that was told to end, is no cause.
pub(super) fn of_server(log: &str) -> Option<String> {
    let entries = entries(log);
    of_process(&entries).or_else(|| of_postmaster(&entries)).or_else(|| {
        // Before it can write to its log, and where it cannot even be run.
        let plain = |line: &&str| !line.trim().is_empty() && !SEVERITIES.iter().any(|it| split(line, it).is_some());
        let lines: Vec<&str> = log.lines().filter(plain).map(str::trim).collect();
        let told =
            lines.iter().position(|line| line.starts_with("postgres: ") || line.contains(": error while loading"));
        let told = told.or_else(|| (entries.is_empty() && !lines.is_empty()).then(|| lines.len().saturating_sub(3)))?;
        Some(shortened(&lines[told..].join(" ")))
    })
}

/// What a process has said whose end the postmaster has followed.
fn of_process(entries: &[Entry<'_>]) -> Option<String> {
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
        // The prefix may lack the number; the startup process is alone with the postmaster then.
        let anonymous = entries.iter().all(|it| !it.prefix.bytes().any(|byte| byte.is_ascii_digit()));
        let startup = message.starts_with("startup process") && anonymous;
        entries[..crash].iter().rev().find(|entry| startup && is_own(entry))
    });
    Some(fatal.map_or_else(|| shortened(&message.replace(&format!("(PID {number}) "), "")), told))
}

/// What the postmaster has said itself.
fn of_postmaster(entries: &[Entry<'_>]) -> Option<String> {
    let ready = entries.iter().rposition(|entry| entry.message.starts_with("database system is ready to accept"));
    let fatal = entries.iter().rposition(is_own).filter(|at| ready.is_none_or(|ready| *at > ready))?;
    if ready.is_some() && entries[fatal].severity == "FATAL" {
        // Nothing but a client's, once it serves.
        return None;
    }
    let explains = |entry: &&Entry<'_>| {
        let signs = ["could not", "unrecognized", "invalid", "parameter", "syntax error"];
        entry.severity == "LOG" && signs.iter().any(|sign| entry.message.starts_with(sign))
    };
    let summaries = ["could not create any", "configuration file", "could not load pg_hba.conf"];
    let is_summary = summaries.iter().any(|start| entries[fatal].message.starts_with(start));
    let before = entries[..fatal].iter().rev().take_while(|entry| entry.severity != "FATAL").filter(explains);
    let mut parts: Vec<String> = before.take(if is_summary { EXPLANATIONS } else { 0 }).map(told).collect();
    parts.reverse();
    parts.push(told(&entries[fatal]));
    Some(parts.join("; "))
}

/// An end that nobody asked for, and that no client was told.
fn is_own(entry: &Entry<'_>) -> bool {
    let told_to = ["terminating ", "the database system is "];
    matches!(entry.severity, "FATAL" | "PANIC") && !told_to.iter().any(|start| entry.message.starts_with(start))
}

/// Whether somebody has told Postgres to end, by the log of this start.
pub(super) fn was_told_to_end(log: &str) -> bool {
    let told = ["received smart shutdown", "received fast shutdown", "received immediate shutdown"];
    log.lines().any(|line| split(line, "LOG").is_some_and(|(_, message)| told.iter().any(|it| message.starts_with(it))))
}

/// What `pg_rewind`, `pg_basebackup`, `initdb` or pgBackRest have said of their error.
///
/// `pg_rewind` has a Postgres of its own recover data that was not shut down; what that says is in between.
pub fn of_program(stderr: &str) -> String {
    let entries = entries(stderr);
    let server = entries.iter().rev().find(|entry| matches!(entry.severity, "FATAL" | "PANIC")).map(told);
    let mut parts: Vec<String> = Vec::new();
    let mut lines = stderr.lines().peekable();
    while let Some(line) = lines.next() {
        let says = |word: &str| {
            let (program, rest) = line.split_once(": ")?;
            let plain = program.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
            rest.strip_prefix(word).filter(|_| plain)
        };
        // `P00  ERROR: [103]: unable to find a valid repository`
        let of_archive = line.split_once("ERROR: [").map(|(_, rest)| format!("pgBackRest: [{rest}"));
        let mut part = if let Some(error) = says("error: ").or_else(|| says("fatal: ")) {
            error.to_owned()
        } else if let Some(hint) = says("hint: ") {
            format!("HINT: {hint}")
        } else if let Some(detail) = says("detail: ").filter(|it| !it.starts_with("Command was")) {
            format!("DETAIL: {detail}")
        } else if let Some(error) = of_archive {
            error
        } else {
            continue;
        };
        while let Some(more) = lines.next_if(|line| line.starts_with('\t')) {
            part.push(' ');
            part.push_str(more.trim());
        }
        parts.push(shortened(&part));
    }
    let says = |word: &str| parts.iter().any(|part| part.contains(word));
    let (own_postgres, damaged) = (says("single-user mode"), says("checksum error occurred"));
    parts.extend(server.filter(|_| own_postgres));
    // The page is named by the source alone, in a warning.
    let pages = entries.iter().filter(|it| it.message.starts_with("checksum verification failed"));
    parts.extend(pages.take(EXPLANATIONS).filter(|_| damaged).map(|page| shortened(&page.message)));
    if parts.is_empty() {
        let lines: Vec<&str> = stderr.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        parts.push(shortened(&lines[lines.len().saturating_sub(3)..].join(" ")));
    }
    parts.join("; ")
}

fn entries(log: &str) -> Vec<Entry<'_>> {
    let mut entries: Vec<Entry<'_>> = Vec::new();
    // A message of several lines goes on with a tab, and belongs to whichever part it follows.
    let mut last = "";
    for line in log.lines() {
        let begun = SEVERITIES.iter().filter_map(|it| Some((*it, split(line, it)?)));
        let begun = begun.min_by_key(|(_, (prefix, _))| prefix.len());
        let (severity, prefix, text) = match begun {
            Some((severity, (prefix, text))) => (severity, prefix, text),
            None if line.starts_with('\t') => (last, "", line.trim()),
            None => continue,
        };
        let more = begun.is_none();
        last = severity;
        let add = |part: &mut String| {
            if more && !part.is_empty() {
                part.push(' ');
            }
            part.push_str(text.trim());
        };
        match (severity, entries.last_mut()) {
            ("DETAIL", Some(entry)) => add(&mut entry.detail),
            ("HINT", Some(entry)) => add(&mut entry.hint),
            ("DETAIL" | "HINT" | "CONTEXT" | "STATEMENT" | "LOCATION" | "", _) => {}
            (_, Some(entry)) if more => add(&mut entry.message),
            _ => entries.push(Entry { prefix, severity, message: text.trim().to_owned(), ..Entry::default() }),
        }
    }
    entries
}

/// A line with this word, and the two blanks that follow it: what is before it, and what is after.
fn split<'a>(line: &'a str, severity: &str) -> Option<(&'a str, &'a str)> {
    let at = line.match_indices(severity).map(|(at, _)| at).find(|at| {
        let before = line[..*at].bytes().next_back().is_none_or(|byte| !byte.is_ascii_alphanumeric());
        before && line[*at + severity.len()..].starts_with(":  ")
    })?;
    Some((&line[..at], without_state(&line[at + severity.len() + 3..])))
}

/// With `log_error_verbosity = verbose` the SQLSTATE is before each message (`send_message_to_server_log`).
fn without_state(text: &str) -> &str {
    let is_state =
        |it: &str| it.len() == 5 && it.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
    text.split_once(": ").filter(|(state, _)| is_state(state)).map_or(text, |(_, message)| message)
}

/// `FATAL: message (detail; HINT: hint)`.
fn told(entry: &Entry<'_>) -> String {
    let mut beside: Vec<String> = Vec::new();
    if !entry.detail.is_empty() {
        beside.push(shortened(entry.detail.trim_end_matches('.')));
    }
    if !entry.hint.is_empty() {
        beside.push(shortened(&format!("HINT: {}", entry.hint.trim_end_matches('.'))));
    }
    let severity = if entry.severity == "LOG" { String::new() } else { format!("{}: ", entry.severity) };
    let message = shortened(&format!("{severity}{}", entry.message));
    if beside.is_empty() { message } else { format!("{message} ({})", beside.join("; ")) }
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(LONGEST) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
