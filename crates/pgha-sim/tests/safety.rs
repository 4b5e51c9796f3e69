//! docs/internals/safety.md names every mutant and every invariant that there is, and no other.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use pgha_sim::mutant::Mutant;

/// What stands in backticks in the lines that begin so.
fn named(page: &str, begin: &str) -> BTreeSet<String> {
    let lines = page.lines().filter_map(|line| line.strip_prefix(begin));
    lines.flat_map(|line| line.split('`').skip(1).step_by(2)).map(str::to_owned).collect()
}

#[test]
fn the_argument_names_what_checks_it() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = std::fs::read_to_string(root.join("../../docs/internals/safety.md")).expect("docs/internals/safety.md");
    let mutants: BTreeSet<String> =
        Mutant::value_variants().iter().filter_map(|it| Some(it.to_possible_value()?.get_name().to_owned())).collect();
    assert_eq!(named(&page, "- mutants "), mutants);
    let files = std::fs::read_dir(root.join("src/invariant")).expect("the invariants");
    let names = files.filter_map(|file| Some(file.ok()?.path().file_stem()?.to_str()?.to_owned()));
    let invariants: BTreeSet<String> = names.filter(|name| name != "mod").collect();
    assert_eq!(named(&page, "- checked by "), invariants);
}

/// Every source file below a directory.
fn sources(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    entries.flat_map(|path| if path.is_dir() { sources(&path) } else { vec![path] }).collect()
}

#[test]
fn what_enforces_it_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let page = std::fs::read_to_string(root.join("docs/internals/safety.md")).expect("docs/internals/safety.md");
    let crates =
        std::fs::read_dir(root.join("crates")).expect("crates").map(|it| it.expect("a crate").path().join("src"));
    let code: Vec<String> =
        crates.flat_map(|dir| sources(&dir)).filter_map(|it| std::fs::read_to_string(it).ok()).collect();
    for name in named(&page, "- enforced by ").iter().filter(|name| !root.join(name).exists()) {
        let last = name.rsplit("::").next().unwrap_or(name);
        let defined = ["fn", "struct", "enum"].map(|kind| format!("{kind} {last}"));
        let begins = |text: &str, it: &str| {
            text.match_indices(it)
                .any(|(at, _)| !text[at + it.len()..].starts_with(|c: char| c.is_alphanumeric() || c == '_'))
        };
        assert!(
            code.iter().any(|text| defined.iter().any(|it| begins(text, it))),
            "docs/internals/safety.md names `{name}`"
        );
    }
}
