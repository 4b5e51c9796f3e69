//! `cargo xtask publish`: generates the measured figures of the manual from reports of `bench`.
//!
//! Failed trials are published with their errors.

mod bench;
mod disturbances;
mod markdown;

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, Result, ensure};
use clap::Args;
use serde::{Deserialize as _, de::DeserializeOwned};
use serde_json::Value;

use crate::{
    durable,
    provenance::Provenance,
    report::{self, Document},
    shell,
};

/// A generated section: the first one after a heading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Place {
    page: &'static str,
    heading: &'static str,
}

const README: Place = Place { page: "README.md", heading: "# pgha" };
const BENCHMARKS: Place = Place { page: "docs/benchmarks.md", heading: "## Results" };
const DISTURBANCES: Place = Place { page: "docs/benchmarks.md", heading: "## Disturbances" };

/// The reports to publish.
#[derive(Args)]
pub(crate) struct Options {
    /// Directories with a report.json of `bench`, such as target/bench. A later report replaces the same
    /// measurement of an earlier one. A table that none of them has stays unchanged
    #[arg(required = true)]
    directories: Vec<PathBuf>,
}

pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let mut reports = Reports::default();
    for directory in &options.directories {
        let file = directory.join(report::JSON);
        reports.add(&read(&file)?).with_context(|| format!("cannot publish {}", file.display()))?;
    }
    // No page is written before all are known to have their markers, so that they never show different runs.
    let mut pages = BTreeMap::new();
    for (Place { page, heading }, section) in reports.sections()? {
        let path = shell::root().join(page);
        let text = pages.remove(&path).map_or_else(|| read(&path), Ok)?;
        let text =
            markdown::replace_section(&text, heading, &section).with_context(|| format!("cannot update {page}"))?;
        pages.insert(path, text);
    }
    for (path, text) in pages {
        durable::write(&path, &text)?;
        println!("updated {}", path.display());
    }
    Ok(ExitCode::SUCCESS)
}

fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))
}

/// The results of each table, with the runs that contributed to it.
#[derive(Default)]
struct Reports {
    outages: (Vec<Provenance>, bench::Results),
    disturbances: (Vec<Provenance>, disturbances::Results),
}

impl Reports {
    fn add(&mut self, json: &str) -> Result<()> {
        let json: Value = serde_json::from_str(json)?;
        ensure!(json["run"].is_object(), "it has no `run` object with command, commit and hardware; repeat the run");
        let sides = json["sides"].as_array().context("it is not a report of `cargo xtask bench`")?;
        ensure!(json["peer"].is_string(), "it compares two builds of pgha; run without --baseline");
        let has = |trials: &str| sides.iter().any(|side| side[trials][0].is_object());
        ensure!(has("entries") || has("disturbances"), "it has no trial; repeat the run");
        if has("entries") {
            merge(&json, &mut self.outages, bench::Results::merge)?;
        }
        if has("disturbances") {
            merge(&json, &mut self.disturbances, disturbances::Results::merge)?;
        }
        Ok(())
    }

    /// The generated text of each place that the reports have results for.
    fn sections(&self) -> Result<Vec<(Place, String)>> {
        let mut sections = Vec::new();
        let (runs, results) = &self.outages;
        if let Some(last) = runs.last() {
            let comparison = bench::Comparison::new(results)?;
            sections.extend([(BENCHMARKS, comparison.page(&list(runs))), (README, comparison.headline(last))]);
        }
        let (runs, results) = &self.disturbances;
        if !runs.is_empty() {
            sections.push((DISTURBANCES, results.page(&list(runs))?));
        }
        Ok(sections)
    }
}

fn merge<R: DeserializeOwned>(json: &Value, (runs, all): &mut (Vec<Provenance>, R), add: fn(&mut R, R)) -> Result<()> {
    let Document { run, results } = Document::deserialize(json)?;
    runs.push(run);
    add(all, results);
    Ok(())
}

fn list(runs: &[Provenance]) -> String {
    runs.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n\nCombined with:\n\n")
}

#[cfg(test)]
mod tests;
