//! Parses the server log into entries, and formats an entry as a short message.

/// Longer messages are truncated to this many characters.
const MAX_LENGTH: usize = 400;

/// How many explanatory messages are reported with an error.
pub(super) const EXPLANATIONS: usize = 2;

/// An entry of the server log.
#[derive(Debug, Default)]
pub(super) struct Entry<'a> {
    /// The text that `log_line_prefix` adds.
    pub(super) prefix: &'a str,
    pub(super) severity: &'a str,
    pub(super) message: String,
    detail: String,
    hint: String,
}

/// The labels that start or continue an entry (`error_severity` and `send_message_to_server_log`, elog.c).
pub(super) const SEVERITIES: [&str; 10] =
    ["LOG", "FATAL", "PANIC", "ERROR", "WARNING", "DETAIL", "HINT", "CONTEXT", "STATEMENT", "LOCATION"];

pub(super) fn entries(log: &str) -> Vec<Entry<'_>> {
    let mut entries: Vec<Entry<'_>> = Vec::new();
    // Continuation lines start with a tab, and belong to the part that they follow.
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

/// Splits a line at this label and the two spaces after it into prefix and message.
pub(super) fn split<'a>(line: &'a str, severity: &str) -> Option<(&'a str, &'a str)> {
    let at = line.match_indices(severity).map(|(at, _)| at).find(|at| {
        let before = line[..*at].bytes().next_back().is_none_or(|byte| !byte.is_ascii_alphanumeric());
        before && line[*at + severity.len()..].starts_with(":  ")
    })?;
    Some((&line[..at], without_state(&line[at + severity.len() + 3..])))
}

/// With `log_error_verbosity = verbose` the SQLSTATE precedes each message (`send_message_to_server_log`).
fn without_state(text: &str) -> &str {
    let is_state =
        |it: &str| it.len() == 5 && it.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
    text.split_once(": ").filter(|(state, _)| is_state(state)).map_or(text, |(_, message)| message)
}

/// Formats an entry as `FATAL: message (detail; HINT: hint)`.
pub(super) fn describe(entry: &Entry<'_>) -> String {
    let mut beside: Vec<String> = Vec::new();
    if !entry.detail.is_empty() {
        beside.push(truncated(entry.detail.trim_end_matches('.')));
    }
    if !entry.hint.is_empty() {
        beside.push(truncated(&format!("HINT: {}", entry.hint.trim_end_matches('.'))));
    }
    let severity = if entry.severity == "LOG" { String::new() } else { format!("{}: ", entry.severity) };
    let message = truncated(&format!("{severity}{}", entry.message));
    if beside.is_empty() { message } else { format!("{message} ({})", beside.join("; ")) }
}

pub(super) fn truncated(text: &str) -> String {
    match text.char_indices().nth(MAX_LENGTH) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
