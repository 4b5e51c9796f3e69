//! `cargo xtask publish`: generates the measured figures of the manual from a report of `bench` or `faults`.
//!
//! Failed trials are published with their errors, and faults that were not run are listed as such.

mod bench;
mod faults;
mod markdown;

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use serde::Deserialize as _;
use serde_json::Value;

use crate::{
    provenance::Provenance,
    report::{self, Document},
    shell,
};

const README: &str = "README.md";
const BENCHMARKS: &str = "docs/benchmarks.md";
const FAULTS: &str = "docs/internals/faults.md";

/// The report to publish.
#[derive(Args)]
pub(crate) struct Options {
    /// The directory with the report.json of `bench` or `faults`, such as target/bench
    directory: PathBuf,
}

pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let file = options.directory.join(report::JSON);
    let sections = sections(&read(&file)?).with_context(|| format!("cannot publish {}", file.display()))?;
    // No page is written before all are known to have their markers, so that they never show different runs.
    let mut pages = Vec::new();
    for (name, section) in sections {
        let path = shell::root().join(name);
        let text =
            markdown::replace_section(&read(&path)?, &section).with_context(|| format!("cannot update {name}"))?;
        pages.push((path, text));
    }
    for (path, text) in pages {
        fs::write(&path, text).with_context(|| format!("writing {}", path.display()))?;
        println!("updated {}", path.display());
    }
    Ok(ExitCode::SUCCESS)
}

fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))
}

/// The pages that a report goes to, each with its generated section.
fn sections(json: &str) -> Result<Vec<(&'static str, String)>> {
    let json: Value = serde_json::from_str(json)?;
    ensure!(json["run"].is_object(), "it has no `run` object with command, commit and hardware; repeat the run");
    if json["sides"].is_array() {
        let Document::<Provenance, bench::Results> { run, results } = Document::deserialize(json)?;
        let comparison = bench::Comparison::new(&results)?;
        Ok(vec![(BENCHMARKS, comparison.page(&run)), (README, comparison.headline(&run))])
    } else if json["faults"].is_array() {
        let Document::<Provenance, faults::Results> { run, results } = Document::deserialize(json)?;
        Ok(vec![(FAULTS, results.page(&run)?)])
    } else {
        bail!("it is not a report of `cargo xtask bench` or `cargo xtask faults`");
    }
}

#[cfg(test)]
mod tests;
