//! Compares the generated parts of a page in `docs/reference/` with the code. The text around them is written by hand.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::list::{is_blessing, read};

/// A part starts with this, its name and `-->`.
const START: &str = "<!--generated:";
const END: &str = "<!--/generated-->";

/// Fails the test unless the page has exactly these named parts. `PGHA_BLESS=1` rewrites them, so only one test may
/// check a page.
#[track_caller]
pub fn check_page<N: Into<String>>(name: &str, parts: impl IntoIterator<Item = (N, String)>) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../docs/reference/{name}.md"));
    let current = filled(&read(&path), parts.into_iter().map(|(name, text)| (name.into(), text)).collect());
    if is_blessing() {
        fs::write(&path, &current).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
    let page = read(&path);
    let difference = page.lines().zip(current.lines()).find(|(old, new)| old != new);
    assert!(page == current, "{name}.md is out of date; run this test with PGHA_BLESS=1\n{difference:#?}");
}

fn filled(page: &str, mut parts: BTreeMap<String, String>) -> String {
    let mut pieces = page.split(START);
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once("-->").unwrap_or_default();
        let Some((_, after)) = rest.split_once(END) else { panic!("the part `{name}` lacks {END}") };
        let Some(part) = parts.remove(name) else { panic!("nothing generates the part `{name}`: remove it") };
        // Blank lines separate whole lines from the markers. Any other part stands within a line.
        let part = if part.ends_with('\n') { format!("\n\n{}\n\n", part.trim()) } else { part };
        text += &format!("{START}{name}-->{part}{END}{after}");
    }
    assert!(parts.is_empty(), "add {START}NAME-->{END} to the page for each of {:?}", parts.keys());
    text
}

/// A Markdown table.
pub fn table<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let rows: String = rows.into_iter().map(|cells| format!("| {} |\n", cells.join(" | "))).collect();
    format!("| {} |\n|{}\n{rows}", header.join(" | "), "---|".repeat(N))
}

/// The items in backquotes, separated by commas.
pub(crate) fn quoted(items: &[String]) -> String {
    format!("`{}`", items.join("`, `"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(page: &str, parts: &[(&str, &str)]) -> String {
        filled(page, parts.iter().map(|&(name, text)| (name.to_owned(), text.to_owned())).collect())
    }

    #[test]
    fn only_the_text_between_markers_is_replaced() {
        let page = |a: &str, b: &str| format!("x {START}a-->{a}{END} y\n{START}b-->{b}{END}\nz\n");
        assert_eq!(fill(&page("old", ""), &[("a", "1"), ("b", "- 2\n")]), page("1", "\n\n- 2\n\n"));
    }

    #[test]
    #[should_panic(expected = "to the page for each of [\"new\"]")]
    fn a_part_without_markers_fails() {
        fill("text", &[("new", "1")]);
    }
}
