//! Converts `csvlog` and `jsonlog` files to the plain log format.

use serde::Deserialize;

/// What counts of an entry.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Record {
    pid: u32,
    error_severity: String,
    message: String,
    detail: String,
    hint: String,
}

/// A file of `csvlog`. Its beginning may be cut off.
pub fn csvlog_to_text(text: &str) -> String {
    // Texts of several lines go on; each entry begins with a time.
    let begins = |line: &str| line.starts_with(|letter: char| letter.is_ascii_digit()) && line.get(4..5) == Some("-");
    let mut entries: Vec<String> = Vec::new();
    for line in text.lines() {
        match entries.last_mut() {
            Some(entry) if !begins(line) => {
                entry.push('\n');
                entry.push_str(line);
            }
            None if !begins(line) => {}
            _ => entries.push(line.to_owned()),
        }
    }
    entries.iter().filter_map(|entry| of_fields(&fields(entry))).map(|record| plain(&record)).collect()
}

/// A file of `jsonlog`. Its beginning may be cut off.
pub fn jsonlog_to_text(text: &str) -> String {
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).map(|record| plain(&record)).collect()
}

/// In the order of `write_csvlog`, csvlog.c.
fn of_fields(fields: &[String]) -> Option<Record> {
    let field = |at: usize| fields.get(at).cloned();
    Some(Record {
        pid: field(3)?.parse().ok()?,
        error_severity: field(11)?,
        message: field(13)?,
        detail: field(14)?,
        hint: field(15)?,
    })
}

fn fields(entry: &str) -> Vec<String> {
    let (mut fields, mut field, mut quoted) = (Vec::new(), String::new(), false);
    let mut letters = entry.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '"' if quoted && letters.next_if_eq(&'"').is_some() => field.push('"'),
            '"' => quoted = !quoted,
            ',' if !quoted => fields.push(std::mem::take(&mut field)),
            _ => field.push(letter),
        }
    }
    fields.push(field);
    fields
}

fn plain(record: &Record) -> String {
    let mut text = String::new();
    for (word, said) in
        [(record.error_severity.as_str(), &record.message), ("DETAIL", &record.detail), ("HINT", &record.hint)]
    {
        if !said.is_empty() {
            text.push_str(&format!("{} {word}:  {}\n", record.pid, said.replace('\n', "\n\t")));
        }
    }
    text
}
