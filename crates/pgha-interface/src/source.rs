//! Reads the workspace's Rust source.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use syn::visit::Visit;

/// Parses a Rust file, or all Rust files in a directory tree. `path` is relative to `crates/`.
pub(crate) fn parse(path: &Path) -> Vec<(PathBuf, syn::File)> {
    let full = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
    if let Ok(directory) = fs::read_dir(&full) {
        let children = directory.flatten().filter(|child| {
            let child = child.path();
            child.is_dir() || child.extension().is_some_and(|extension| extension == "rs")
        });
        return children.flat_map(|child| parse(&path.join(child.file_name()))).collect();
    }
    let text = fs::read_to_string(&full).unwrap_or_else(|error| panic!("{}: {error}", full.display()));
    let file = syn::parse_file(&text).unwrap_or_else(|error| panic!("{}: {error}", full.display()));
    vec![(path.to_owned(), file)]
}

/// Collects the string literals of a file or directory (relative to `crates/`), except in macro calls and inline modules.
///
/// Code that matches on strings cannot enumerate them. A test passes it each literal and lists those that it accepts.
pub fn string_literals(path: &str) -> BTreeSet<String> {
    let mut literals = Literals(BTreeSet::new());
    for (_, file) in parse(Path::new(path)) {
        literals.visit_file(&file);
    }
    literals.0
}

struct Literals(BTreeSet<String>);

impl Visit<'_> for Literals {
    fn visit_lit_str(&mut self, literal: &syn::LitStr) {
        self.0.insert(literal.value());
    }

    // Inline modules are unit tests.
    fn visit_item_mod(&mut self, _: &syn::ItemMod) {}
}
