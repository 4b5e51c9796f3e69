//! The guide as a source of settings, commands and error messages, so that it cannot drift from what is tested.

use anyhow::{Context as _, Result};

const GUIDE: &str = include_str!("../../../../../docs/guides/applications.md");

pub(super) const CDC: &str = "Set up a consumer";

/// The code blocks of one language in a text.
pub(crate) fn blocks(text: &'static str, language: &'static str) -> impl Iterator<Item = &'static str> {
    text.split("```").skip(1).step_by(2).filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
}

/// The text between a heading and the next one.
fn section(heading: &str) -> Result<&'static str> {
    let (_, rest) = GUIDE.split_once(&format!("# {heading}\n")).with_context(|| format!("no heading `{heading}`"))?;
    Ok(rest.split_once("\n#").map_or(rest, |(section, _)| section))
}

/// A code block of a section, counted from 0 among those of its language.
pub(super) fn block(heading: &str, language: &'static str, index: usize) -> Result<&'static str> {
    let block = blocks(section(heading)?, language).nth(index);
    Ok(block.with_context(|| format!("`{heading}` has no {language} block {index}"))?.trim_end())
}

/// All additions to the inventory.
pub(super) fn inventory() -> impl Iterator<Item = &'static str> {
    blocks(GUIDE, "toml")
}

/// The message of the guide's table of errors that a client has printed.
pub(super) fn explained(output: &str) -> Result<&'static str> {
    let cells = section("Errors")?.lines().filter_map(|row| row.split('|').nth(1));
    let mut messages = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    messages.find(|message| output.contains(message)).with_context(|| format!("the guide does not explain:\n{output}"))
}

#[test]
fn only_listed_messages_count_as_explained() {
    assert_eq!(explained("pg_dump: error: SSL SYSCALL error: EOF detected").unwrap(), "SSL SYSCALL error");
    assert!(explained("").is_err() && explained("COMMIT").is_err());
}

#[test]
fn the_consumer_precedes_the_declaration_of_its_slot() {
    assert!(block(CDC, "sh", 0).unwrap().starts_with("pg_recvlogical "));
    assert!(block(CDC, "sh", 1).unwrap().contains("slots.cdc="));
}
