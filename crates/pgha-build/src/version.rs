//! The text of `--version`: the version number and the commit.

use std::env;
use std::path::Path;

use crate::git;

/// `git archive` replaces the placeholder in this file with the commit (see `.gitattributes`).
const ARCHIVED_COMMIT: &str = include_str!("archived-commit.txt");

/// Sets `PGHA_VERSION` for the calling package, as in `1.0.0 (commit 0123456789ab)`.
pub fn export_version() {
    let head = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).and_then(git::head);
    let is_release = env::var_os("PROFILE").is_some_and(|profile| profile == "release");
    match &head {
        Some(head) if is_release => {
            for path in &head.sources {
                println!("cargo::rerun-if-changed={}", path.display());
            }
        }
        // Following HEAD would rebuild every program and its tests after each commit.
        _ => println!("cargo::rerun-if-changed=src"),
    }
    let origin = match (head, git::abbreviate(ARCHIVED_COMMIT)) {
        (Some(head), _) if is_release => format!("commit {}", head.commit),
        (Some(head), _) => format!("commit {} or later, debug build", head.commit),
        (None, Some(commit)) => format!("commit {commit}"),
        (None, None) => "unknown commit".to_owned(),
    };
    println!("cargo::rustc-env=PGHA_VERSION={} ({origin})", env!("CARGO_PKG_VERSION"));
}
