//! Compares derived entries with a list in `released/`.

use std::collections::BTreeSet;
use std::path::Path;
use std::{env, fs};

/// Fails the test if `current` differs from `released/NAME.txt`. With `PGHA_BLESS=1`, new entries are added to the file first.
#[track_caller]
pub fn check(name: &str, current: impl IntoIterator<Item = impl Into<String>>) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("released/{name}.txt"));
    let current = current.into_iter().map(Into::into).collect();
    let bless = env::var_os("PGHA_BLESS").is_some_and(|value| value == "1");
    let problems = compare(&path, &current, bless);
    assert!(problems.is_empty(), "{}\n{problems}", path.display());
}

/// Describes the differences; empty if there are none.
fn compare(path: &Path, current: &BTreeSet<String>, bless: bool) -> String {
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let mut listed: BTreeSet<String> = text.lines().map(str::to_owned).collect();
    if bless {
        listed.extend(current.iter().cloned());
        let text: String = listed.iter().map(|entry| format!("{entry}\n")).collect();
        fs::write(path, text).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
    let section = |heading: &str, entries: Vec<&String>| {
        let lines: String = entries.iter().map(|entry| format!("    {entry}\n")).collect();
        if entries.is_empty() { lines } else { format!("{heading}\n{lines}") }
    };
    section(REMOVED, listed.difference(current).collect()) + &section(ADDED, current.difference(&listed).collect())
}

const REMOVED: &str = "These entries are listed, but the code no longer offers them. Released names must keep working: restore \
    them, or keep the old name next to the new one (an alias for input, both names for output). Delete a line from the list only \
    if no release has contained it.";

const ADDED: &str = "These entries are new. Once released, they can never be renamed or removed. If the names are final, add them \
    to the list with `PGHA_BLESS=1 cargo test --workspace released_`.";

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the problems and the list afterwards.
    fn run(listed: &str, current: &[&str], bless: bool) -> (String, String) {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), listed).unwrap();
        let problems = compare(file.path(), &current.iter().map(ToString::to_string).collect(), bless);
        (problems, fs::read_to_string(file.path()).unwrap())
    }

    #[test]
    fn a_rename_reports_both_names_and_leaves_the_list_unchanged() {
        let problems = format!("{REMOVED}\n    old\n{ADDED}\n    new\n");
        assert_eq!(run("kept\nold\n", &["kept", "new"], false), (problems, "kept\nold\n".to_owned()));
    }

    #[test]
    fn blessing_adds_entries_in_order() {
        assert_eq!(run("b\n", &["c", "b", "a"], true), (String::new(), "a\nb\nc\n".to_owned()));
    }

    #[test]
    fn blessing_never_removes_an_entry() {
        assert_eq!(run("old\n", &["new"], true), (format!("{REMOVED}\n    old\n"), "new\nold\n".to_owned()));
    }
}
