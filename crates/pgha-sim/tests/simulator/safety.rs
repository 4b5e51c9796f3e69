//! docs/internals/safety.md names every mutant and every invariant that there is, and no other.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use pgha_sim::mutant::Mutant;

/// The names after `label` in the lines `- Code: …. Invariants: …. Mutants: ….`
fn named(page: &str, label: &str) -> BTreeSet<String> {
    let lists = page.lines().filter_map(|line| line.strip_prefix("- ")).flat_map(|line| line.split(". "));
    let lists = lists.filter_map(|list| list.strip_prefix(label));
    lists.flat_map(|list| list.split('`').skip(1).step_by(2)).map(str::to_owned).collect()
}

#[test]
fn the_argument_names_what_checks_it() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = std::fs::read_to_string(root.join("../../docs/internals/safety.md")).expect("docs/internals/safety.md");
    let mutants: BTreeSet<String> =
        Mutant::value_variants().iter().filter_map(|it| Some(it.to_possible_value()?.get_name().to_owned())).collect();
    assert_eq!(named(&page, "Mutants: "), mutants);
    let files = std::fs::read_dir(root.join("src/invariant")).expect("the invariants");
    let names = files.filter_map(|file| Some(file.ok()?.path().file_stem()?.to_str()?.to_owned()));
    let invariants: BTreeSet<String> = names.filter(|name| name != "mod").collect();
    assert_eq!(named(&page, "Invariants: "), invariants);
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
    let read = |path: PathBuf| Some((std::fs::read_to_string(&path).ok()?, path));
    let code: Vec<(String, PathBuf)> = crates.flat_map(|dir| sources(&dir)).filter_map(read).collect();
    let exists = |name: &str| {
        let (owner, item) = name.rsplit_once("::").unzip();
        code.iter()
            .any(|(text, path)| defines(text, item.unwrap_or(name)) && owner.is_none_or(|it| is_in(it, text, path)))
    };
    let mut missing = named(&page, "Code: ");
    assert!(!missing.is_empty(), "no clause names its code");
    missing.retain(|name| !root.join(name).exists() && !exists(name));
    assert!(missing.is_empty(), "docs/internals/safety.md names {missing:?}");
}

fn words(line: &str) -> Vec<&str> {
    line.split(|it: char| !it.is_alphanumeric() && it != '_').collect()
}

fn defines(text: &str, item: &str) -> bool {
    let is_definition = |pair: &[&str]| ["fn", "struct", "enum"].contains(&pair[0]) && pair[1] == item;
    text.lines().filter(|line| line.contains(item)).any(|line| words(line).windows(2).any(is_definition))
}

/// Whether a file is the module `owner`, or implements the type `owner`.
fn is_in(owner: &str, text: &str, path: &Path) -> bool {
    path.ends_with(format!("{owner}.rs"))
        || path.ends_with(format!("{owner}/mod.rs"))
        || text.lines().any(|line| line.starts_with("impl") && words(line).contains(&owner))
}
