//! Finds the error in the output of `pg_rewind`, `pg_basebackup`, `initdb` or pgBackRest.

use super::log_entry::{EXPLANATIONS, describe, entries, truncated};

/// The error in the output of `pg_rewind`, `pg_basebackup`, `initdb` or pgBackRest.
///
/// `pg_rewind` runs a server in single-user mode for crash recovery, whose log is mixed into the output.
pub(crate) fn program_error(stderr: &str) -> String {
    let entries = entries(stderr);
    let server = entries.iter().rev().find(|entry| matches!(entry.severity, "FATAL" | "PANIC")).map(describe);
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
        parts.push(truncated(&part));
    }
    let says = |word: &str| parts.iter().any(|part| part.contains(word));
    let (own_postgres, damaged) = (says("single-user mode"), says("checksum error occurred"));
    parts.extend(server.filter(|_| own_postgres));
    // Only a warning from the source server names the page.
    let pages = entries.iter().filter(|it| it.message.starts_with("checksum verification failed"));
    parts.extend(pages.take(EXPLANATIONS).filter(|_| damaged).map(|page| truncated(&page.message)));
    if parts.is_empty() {
        let lines: Vec<&str> = stderr.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        parts.push(truncated(&lines[lines.len().saturating_sub(3)..].join(" ")));
    }
    parts.join("; ")
}
