//! The manual's links lead somewhere, and its reference pages cover the released interface.

#![expect(clippy::unwrap_used, reason = "an unreadable page fails the test")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The lists of `pgha-interface` whose pages are written by hand. `pgha_interface::check_page` covers the others.
const REFERENCES: [(&str, &str); 3] =
    [("agent-toml", "agent-toml"), ("cluster-config", "cluster-settings"), ("rest-routes", "rest")];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// The lines of a page outside of code blocks.
fn prose(page: &Path) -> Vec<String> {
    let text = fs::read_to_string(page).unwrap();
    text.split("```").step_by(2).flat_map(str::lines).map(str::to_owned).collect()
}

/// The explicit anchors, and those that a Markdown renderer derives from the headings.
fn anchors(page: &Path) -> BTreeSet<String> {
    let anchor = |line: String| {
        if let Some((_, rest)) = line.split_once("<a id=\"") {
            return Some(rest.split_once('"')?.0.to_owned());
        }
        let heading = line.strip_prefix('#')?.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        Some(heading.chars().filter(|char| char.is_alphanumeric() || "-_".contains(*char)).collect())
    };
    prose(page).into_iter().filter_map(anchor).collect()
}

#[test]
fn links_lead_to_pages_and_headings() {
    let mut pages = files(&root().join("docs"));
    pages.retain(|page| page.extension().is_some_and(|extension| extension == "md"));
    pages.extend(["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "vagrant/README.md"].map(|page| root().join(page)));
    let (mut checked, mut broken) = (0, Vec::new());
    for page in pages {
        let text = prose(&page).join("\n");
        let links = text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
        for link in links.filter(|link| !link.contains("://")) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if path.is_empty() { page.clone() } else { page.with_file_name("").join(path) };
            if !target.exists() || !(anchor.is_empty() || anchors(&target).contains(anchor)) {
                broken.push(format!("{}: {link}", page.display()));
            }
            checked += 1;
        }
    }
    assert!(checked > 100 && broken.is_empty(), "of {checked} links: {broken:#?}");
}

#[test]
fn the_index_lists_every_page() {
    let docs = root().join("docs");
    let index = fs::read_to_string(docs.join("README.md")).unwrap();
    let mut pages = files(&docs);
    pages.retain(|page| page.extension().is_some_and(|extension| extension == "md") && *page != docs.join("README.md"));
    pages.retain(|page| !index.contains(&format!("]({})", page.strip_prefix(&docs).unwrap().display())));
    assert!(pages.is_empty(), "docs/README.md lacks {pages:#?}");
}

/// Installed rule files and running agents keep referring to these after the manual is upgraded.
#[test]
fn links_that_releases_print_still_work() {
    let is_broken = |link: &&str| {
        let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
        let page = root().join(path);
        !page.exists() || !(anchor.is_empty() || anchors(&page).contains(anchor))
    };
    let broken: Vec<&str> = include_str!("released_links.txt").lines().filter(is_broken).collect();
    assert!(broken.is_empty(), "{broken:#?}");
}

/// Messages and comments refer to pages by their path.
#[test]
fn pages_that_the_code_names_exist() {
    let sources = ["crates", "units", "inventory"].iter().flat_map(|dir| files(&root().join(dir)));
    let mut broken = Vec::new();
    for source in sources.filter(|path| !path.components().any(|part| part.as_os_str() == "fixtures")) {
        let text = fs::read_to_string(&source).unwrap_or_default();
        let words = text.split(|char: char| !char.is_ascii_alphanumeric() && !"/.-_".contains(char));
        let pages = words.map(|word| word.trim_end_matches('.')).filter(|word| word.starts_with("docs/"));
        let pages = pages.filter(|page| Path::new(page).extension().is_some_and(|extension| extension == "md"));
        broken.extend(
            pages.filter(|page| !root().join(page).exists()).map(|page| format!("{}: {page}", source.display())),
        );
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// The keys and routes in a text.
fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split(|char: char| !char.is_ascii_alphanumeric() && !"-_".contains(char)).filter(|name| !name.is_empty())
}

#[test]
fn handwritten_reference_pages_name_their_whole_interface() {
    let mut missing = Vec::new();
    for (list, page) in REFERENCES {
        let entries = fs::read_to_string(root().join(format!("crates/pgha-interface/released/{list}.txt"))).unwrap();
        let text = fs::read_to_string(root().join(format!("docs/reference/{page}.md"))).unwrap();
        let documented: BTreeSet<&str> = names(&text).collect();
        // Lines of this list start with a word that classifies the key.
        let entries =
            entries.lines().map(|line| if list == "cluster-config" { line.split_once(' ').unwrap().1 } else { line });
        let undocumented: BTreeSet<&str> = entries.flat_map(names).filter(|name| !documented.contains(name)).collect();
        missing.extend(undocumented.into_iter().map(|name| format!("{page}.md: {name}")));
    }
    assert!(missing.is_empty(), "{missing:#?}");
}
