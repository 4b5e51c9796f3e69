//! Compares derived entries with a list in `released/`.

use std::collections::BTreeSet;
use std::path::Path;
use std::{env, fs};

/// Fails the test if `current` differs from `released/NAME.txt`. With `PGHA_BLESS=1`, the file first gains the new entries, and loses
/// those whose removal the changelog names.
#[track_caller]
pub fn check(name: &str, current: impl IntoIterator<Item = impl Into<String>>) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let path = root.join(format!("released/{name}.txt"));
    let current = current.into_iter().map(Into::into).collect();
    if is_blessing() {
        let text = blessed(&read(&path), &current, &read(&root.join("../../CHANGELOG.md")));
        fs::write(&path, text).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
    let problems = compare(&read(&path), &current);
    assert!(problems.is_empty(), "{}\n{problems}", path.display());
}

pub(crate) fn is_blessing() -> bool {
    env::var_os("PGHA_BLESS").is_some_and(|value| value == "1")
}

pub(crate) fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The new list. A removed entry stays unless the newest section of `changelog` has its last name in backquotes, or that of another
/// removed entry which it is a part of.
fn blessed(list: &str, current: &BTreeSet<String>, changelog: &str) -> String {
    let newest = changelog.split("\n## ").nth(1).unwrap_or_default();
    let named: BTreeSet<&str> = newest.split('`').skip(1).step_by(2).flat_map(names).collect();
    let removed = list.lines().filter(|entry| !current.contains(*entry));
    let is_named = |entry: &&str| names(entry).next_back().is_some_and(|name| named.contains(name));
    let announced: Vec<&str> = removed.clone().filter(is_named).collect();
    let kept = removed.filter(|entry| !announced.iter().any(|whole| entry.contains(whole)));
    let entries: BTreeSet<&str> = kept.chain(current.iter().map(String::as_str)).collect();
    entries.into_iter().flat_map(|entry| [entry, "\n"]).collect()
}

fn names(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric() && it != '_' && it != '-').filter(|name| !name.is_empty())
}

/// Describes the differences; empty if there are none.
fn compare(list: &str, current: &BTreeSet<String>) -> String {
    let listed: BTreeSet<String> = list.lines().map(str::to_owned).collect();
    let section = |heading: &str, entries: Vec<&String>| {
        let lines: String = entries.iter().map(|entry| format!("    {entry}\n")).collect();
        if entries.is_empty() { lines } else { format!("{heading}\n{lines}") }
    };
    section(REMOVED, listed.difference(current).collect()) + &section(ADDED, current.difference(&listed).collect())
}

const REMOVED: &str = "These entries are listed, but the code no longer offers them. If that is an accident, restore them. A removal \
    needs a changelog entry: name it in backquotes in the newest section of CHANGELOG.md, say what to use instead, and run \
    `PGHA_BLESS=1 cargo test --workspace released_`.";

const ADDED: &str = "These entries are new. If the names are final, add them to the list with \
    `PGHA_BLESS=1 cargo test --workspace released_`.";

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(entries: &[&str]) -> BTreeSet<String> {
        entries.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_rename_reports_both_names() {
        let problems = format!("{REMOVED}\n    old\n{ADDED}\n    new\n");
        assert_eq!(compare("kept\nold\n", &entries(&["kept", "new"])), problems);
    }

    #[test]
    fn blessing_adds_entries_in_order() {
        assert_eq!(blessed("b\n", &entries(&["c", "b", "a"]), ""), "a\nb\nc\n");
    }

    #[test]
    fn blessing_removes_only_what_the_newest_section_of_the_changelog_names() {
        let list = "a.old\na.old.part\nrun\nrun --fast\nrun --old\nrun --slow\n";
        let changelog = "# Changelog\n\n## Unreleased\n\n- `[a] old` and `run --fast` are gone; --slow too.\n\n## 1.0.0\n\n- `--old`\n";
        assert_eq!(blessed(list, &entries(&["run"]), changelog), "run\nrun --old\nrun --slow\n");
    }
}
