//! The file `copyright`: pgha's licenses, and those of the crates that are linked into its programs.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::{shell, stage::PROGRAMS};

const OWN: &str =
    "pgha is copyright of the pgha authors, and licensed under MIT or Apache-2.0, at your option. The files
LICENSE-MIT and LICENSE-APACHE in this directory have the terms.

The programs contain the following Rust crates. The license files of the crates follow the list.
";

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Crate>,
}

#[derive(Deserialize)]
struct Crate {
    name: String,
    version: String,
    license: Option<String>,
    /// `None` for a member of the workspace.
    source: Option<String>,
    manifest_path: PathBuf,
}

pub(super) fn text() -> Result<String> {
    let mut text = format!("{OWN}\n");
    let mut users: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, linked) in linked_crates()? {
        text.push_str(&format!("  {name}: {}\n", linked.license.as_deref().unwrap_or("see its license file")));
        for license in license_files(&linked.manifest_path.with_file_name(""))? {
            users.entry(license).or_default().push(name.clone());
        }
    }
    for (license, names) in users {
        text.push_str(&format!("\n{}\n{}\n\n{license}\n", "=".repeat(79), names.join("\n")));
    }
    Ok(text)
}

/// By name and version, as in `clap v4.6.9`.
fn linked_crates() -> Result<BTreeMap<String, Crate>> {
    let mut tree = shell::cargo();
    tree.args(["tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=none"]);
    let tree = shell::read(tree.args(PROGRAMS.map(|name| format!("--package={name}"))))?;
    let linked: BTreeSet<&str> = tree.lines().map(|line| line.trim_end_matches(" (*)")).collect();
    let mut metadata = shell::cargo();
    metadata.args(["metadata", "--locked", "--format-version=1", "--filter-platform=host-tuple"]);
    let metadata: Metadata = serde_json::from_str(&shell::read(&mut metadata)?).context("reading cargo's metadata")?;
    let foreign = metadata.packages.into_iter().filter(|it| it.source.is_some());
    let named = foreign.map(|it| (format!("{} v{}", it.name, it.version), it));
    Ok(named.filter(|(name, _)| linked.contains(name.as_str())).collect())
}

fn license_files(directory: &Path) -> Result<BTreeSet<String>> {
    let mut texts = BTreeSet::new();
    for entry in fs::read_dir(directory).with_context(|| format!("reading {}", directory.display()))? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
        if path.is_file() && ["LICEN", "COPYING", "COPYRIGHT", "NOTICE"].iter().any(|start| name.starts_with(start)) {
            let bytes = fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
            texts.insert(String::from_utf8_lossy(&bytes).trim().to_owned());
        }
    }
    Ok(texts)
}
