//! One line of a host's journal, and its level. Most services log to standard error, so only their text has the level.

use std::collections::BTreeMap;
use std::fmt;

use clap::ValueEnum;
use jiff::{SignedDuration, Timestamp};
use serde::Serialize;
use serde_json::Value;

/// The fields that [`Parser`] reads, besides the time.
pub(super) const FIELDS: &str = "MESSAGE,PRIORITY,UNIT,_SYSTEMD_UNIT";

/// What a healthy cluster logs all the time: how the name of a service begins, and a part of the message.
const ROUTINE: [(&str, &str); 12] = [
    ("postgres", "LOG:  replication connection authorized"),
    ("postgres", "LOG:  connection "),
    ("postgres", "LOG:  disconnection: "),
    ("postgres", "LOG:  checkpoint "),
    ("postgres", "LOG:  restartpoint "),
    ("postgres", "LOG:  recovery restart point "),
    ("postgres", "LOG:  restored log file "),
    ("haproxy", "client "),
    ("pgbouncer", "stats: "),
    ("zookeeper", "] INFO "),
    ("archive-check", "pgha-archive-check.service"),
    ("archive-requests", "pgha-archive-requests.service"),
];

/// PgBouncer logs the agent's test login as a warning. Version 1.18 does not name an unknown user.
const PROBES: [[&str; 2]; 3] = [
    ["tls_sbufio_recv: ", "unexpected eof"],
    [" postgres/pgha_pooler_probe@", "pooler error: "],
    [" postgres/(nouser)@", "pooler error: no such user"],
];

/// Within this time, a line without a level continues the previous one of its service, as a `DETAIL` or a stack trace does.
const CONTINUATION: SignedDuration = SignedDuration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Level {
    /// Routine: connections, checkpoints, statistics
    Info,
    /// Events: decisions, DDL, starts and stops
    Notice,
    Warning,
    Error,
}

/// Its texts are safe for a terminal.
#[derive(Debug, Serialize)]
pub(crate) struct Entry {
    pub(super) time: Timestamp,
    host: String,
    service: String,
    pub(super) level: Level,
    pub(super) message: String,
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { time, host, service, message, .. } = self;
        write!(f, "{time:.3} {host} {service:9} {}", message.trim_start_matches(' '))
    }
}

/// Converts the output of `journalctl --output=json` of one host.
pub(super) struct Parser {
    host: String,
    /// The last line of each service that had a level in its text.
    marked: BTreeMap<String, (Timestamp, Level)>,
}

impl Parser {
    pub(super) fn new(host: String) -> Self {
        Self { host, marked: BTreeMap::new() }
    }

    pub(super) fn parse(&mut self, fields: &Value) -> Option<Entry> {
        let time = Timestamp::from_microsecond(fields["__REALTIME_TIMESTAMP"].as_str()?.parse().ok()?).ok()?;
        // `UNIT` is the subject of systemd's own messages.
        let unit = fields["UNIT"].as_str().or(fields["_SYSTEMD_UNIT"].as_str()).unwrap_or("system");
        let service = printable(unit.trim_start_matches("pgha-").trim_end_matches(".service"));
        let message = printable(&match &fields["MESSAGE"] {
            Value::String(text) => text.clone(),
            // It has control characters, or is not UTF-8.
            bytes => String::from_utf8_lossy(&serde_json::from_value::<Vec<u8>>(bytes.clone()).ok()?).into_owned(),
        });
        let is_routine = ROUTINE.iter().any(|(name, text)| service.starts_with(name) && message.contains(text));
        let is_probe = service.starts_with("pgbouncer")
            && PROBES.iter().any(|parts| parts.iter().all(|part| message.contains(part)));
        let refine = |level| if is_probe || level == Level::Notice && is_routine { Level::Info } else { level };
        let continued = self.marked.get(&service).filter(|(at, _)| time.duration_since(*at) < CONTINUATION).copied();
        let level = match (marker(&message).map(refine), fields["PRIORITY"].as_str(), continued) {
            (Some(level), ..) => {
                self.marked.insert(service.clone(), (time, level));
                level
            }
            (_, Some("0" | "1" | "2" | "3"), _) => Level::Error,
            (_, Some("4"), _) => refine(Level::Warning),
            (_, _, Some((_, level))) if fields["UNIT"].is_null() && !is_routine => level,
            _ => refine(Level::Notice),
        };
        Some(Entry { time, host: self.host.clone(), service, level, message })
    }
}

/// The level that the prefix of a message names.
fn marker(message: &str) -> Option<Level> {
    let mut words = message.split_whitespace().take(10).map(|word| word.trim_matches(['[', ']', ':']));
    let level = words.find_map(|word| match word {
        "ALERT" | "ERROR" | "FATAL" | "PANIC" => Some(Some(Level::Error)),
        "WARN" | "WARNING" => Some(Some(Level::Warning)),
        "INFO" | "LOG" | "NOTICE" => Some(Some(Level::Notice)),
        "DEBUG" | "TRACE" => Some(Some(Level::Info)),
        "CONTEXT" | "DETAIL" | "HINT" | "QUERY" | "STATEMENT" => Some(None),
        _ => None,
    });
    level.flatten()
}

/// Escapes what a terminal would obey: control characters except the tab, and changes of the writing direction.
pub(crate) fn printable(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for char in text.chars() {
        if char.is_control() && char != '\t' || matches!(char, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}') {
            safe.extend(char.escape_default());
        } else {
            safe.push(char);
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_line_gets_the_level_of_its_event() {
        use Level::{Error, Info, Notice, Warning};
        let mut parser = Parser::new("db1".to_owned());
        for (unit, priority, message, level) in [
            ("pgha-agent", "6", " INFO I am the primary", Notice),
            ("pgha-postgres", "6", "7 app@app 10.0.0.1(5) LOG:  connection authorized: user=app", Info),
            ("pgha-postgres", "6", "7 app@app 10.0.0.1(5) LOG:  DDL: DROP TABLE t", Notice),
            ("pgha-postgres", "6", "7 app@app 10.0.0.1(5) ERROR:  deadlock detected", Error),
            ("pgha-zookeeper", "6", "[main] INFO ZooKeeper - Client environment", Info),
            ("pgha-postgres", "6", "7 app@app 10.0.0.1(5) DETAIL:  INFO on it", Error),
            ("pgha-zookeeper", "6", "[main] WARN Learner - Exception", Warning),
            ("pgha-zookeeper", "6", "\tat java.base", Warning),
            ("pgha-pgbouncer@write", "6", "LOG stats: 0 xacts/s", Info),
            ("pgha-pgbouncer@read", "4", "C-0x5: postgres/(nouser)@10.0.0.1:5 pooler error: no such user", Info),
            ("pgha-pgbouncer@read", "6", "WARNING C-0x5: app/(nouser)@10.0.0.1:5 pooler error: no such user", Warning),
            ("haproxy", "6", "client 10.0.0.9:5 port write server primary/db1", Info),
            ("haproxy", "1", "Server primary/db1 is DOWN", Error),
            ("pgha-keepalived", "6", "(pgha) Entering MASTER STATE", Notice),
        ] {
            let unit = format!("{unit}.service");
            let fields =
                json!({"__REALTIME_TIMESTAMP": "1", "_SYSTEMD_UNIT": unit, "PRIORITY": priority, "MESSAGE": message});
            assert_eq!(parser.parse(&fields).unwrap().level, level, "{message}");
        }
    }

    #[test]
    fn no_control_character_reaches_the_terminal() {
        let message = [&b"\x1b[2J\r\n\xff"[..], "\u{9b}\u{202e}".as_bytes()].concat();
        let fields = json!({"__REALTIME_TIMESTAMP": "1500000", "UNIT": "pgha-agent.service", "MESSAGE": message});
        let line = Parser::new("db1".to_owned()).parse(&fields).unwrap().to_string();
        assert_eq!(line, "1970-01-01T00:00:01.500Z db1 agent     \\u{1b}[2J\\r\\n\u{fffd}\\u{9b}\\u{202e}");
    }
}
