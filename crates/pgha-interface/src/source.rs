//! Reads the string literals of the workspace's Rust source.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use syn::visit::Visit;
use walkdir::WalkDir;

/// Collects the string literals of a file or directory (relative to `crates/`), except in macro calls and inline modules.
///
/// Code that matches on strings cannot enumerate them. A test passes it each literal and lists those that it accepts.
pub fn string_literals(path: &str) -> BTreeSet<String> {
    let mut literals = Literals(BTreeSet::new());
    for entry in WalkDir::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)) {
        let file = entry.unwrap_or_else(|error| panic!("{error}")).into_path();
        if file.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
            literals.visit_file(&syn::parse_file(&text).unwrap_or_else(|error| panic!("{}: {error}", file.display())));
        }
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
