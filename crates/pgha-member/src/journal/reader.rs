//! Parses a journal file, which can mix formats and end in an incomplete line.

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

use super::format::{Course, FORMAT, Head, Turn};
use super::format1;

/// One line.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Line {
    /// Identifies the agent that wrote the following lines.
    Head(Box<Head>),
    /// An observation and its decision.
    Turn(Box<Turn>),
    /// The effects of that decision.
    Course(Course),
    /// A head or a turn in format 1.
    #[serde(skip)]
    Format1(format1::Line),
}

/// The part that all formats share, which selects the reader for a line.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Envelope {
    Head {
        #[serde(deserialize_with = "supported_format")]
        format: u32,
    },
    Turn(IgnoredAny),
    Course(IgnoredAny),
}

/// The location and cause of a parse error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{line}:{column}: {why}")]
pub struct JournalError {
    /// 1-based.
    pub line: usize,
    /// 1-based, in bytes.
    pub column: usize,
    /// What is wrong.
    pub why: String,
}

/// The lines of a file with their numbers, without an incomplete last line: see [`torn`].
pub fn lines(file: &[u8]) -> impl Iterator<Item = Result<(usize, Line), JournalError>> {
    let whole = &file[..file.len() - torn(file)];
    let mut current_format = None;
    whole.split_inclusive(|byte| *byte == b'\n').zip(1..).map(move |(text, number)| {
        let text = text.strip_suffix(b"\n").unwrap_or(text);
        if let Envelope::Head { format } = parse(number, text)? {
            current_format = Some(format);
        }
        let line = match current_format {
            None => {
                return Err(JournalError {
                    line: number,
                    column: 1,
                    why: "a journal must begin with a `head` line".to_owned(),
                });
            }
            Some(format1::FORMAT) => Line::Format1(parse(number, text)?),
            Some(_) => parse(number, text)?,
        };
        Ok((number, line))
    })
}

fn parse<'de, T: Deserialize<'de>>(line: usize, text: &'de [u8]) -> Result<T, JournalError> {
    serde_json::from_slice(text).map_err(|error| {
        let (why, place) = (error.to_string(), format!(" at line {} column {}", error.line(), error.column()));
        JournalError { line, column: error.column().max(1), why: why.trim_end_matches(&place).to_owned() }
    })
}

/// The length of an incomplete last line, which a crash of the writer leaves.
pub fn torn(file: &[u8]) -> usize {
    file.iter().rev().take_while(|byte| **byte != b'\n').count()
}

fn supported_format<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    match u32::deserialize(deserializer)? {
        format @ (format1::FORMAT | FORMAT) => Ok(format),
        other => Err(serde::de::Error::custom(format!(
            "journal format {other} is not supported; this version reads formats {} and {FORMAT}",
            format1::FORMAT
        ))),
    }
}
