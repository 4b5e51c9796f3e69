//! Writes a task's report as `report.md` and `report.json`.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use clap::Args;
use serde::{Deserialize, Serialize};

use crate::{durable, provenance::Provenance, shell};

/// The name of the report's JSON form.
pub(crate) const JSON: &str = "report.json";

/// The option that selects the directory of the report.
#[derive(Args)]
pub(crate) struct Place {
    /// Write report.md and report.json to this directory [default: target/SUBCOMMAND]
    #[arg(long, value_name = "DIRECTORY")]
    into: Option<PathBuf>,
}

impl Place {
    /// Creates the directory, by default `target/TASK`, and records the commit with which the run starts.
    pub(crate) fn directory(&self, task: &str) -> Result<PathBuf> {
        Provenance::current()?;
        let directory = match &self.into {
            Some(directory) => std::path::absolute(directory)?,
            None => shell::target_directory()?.join(task),
        };
        fs::create_dir_all(&directory).with_context(|| format!("creating {}", directory.display()))?;
        Ok(directory)
    }
}

/// The content of `report.json`: the task's own keys, and `run` beside them.
#[derive(Serialize, Deserialize)]
pub(crate) struct Document<P, R> {
    pub(crate) run: P,
    #[serde(flatten)]
    pub(crate) results: R,
}

/// Writes both forms, each with the provenance of the run.
pub(crate) fn write(directory: &Path, markdown: String, results: &impl Serialize) -> Result<()> {
    let run = Provenance::current()?;
    let json = serde_json::to_string_pretty(&Document { run, results }).context("serializing the report")?;
    for (name, text) in [("report.md", markdown + &format!("\n## Run\n\n{run}\n")), (JSON, json)] {
        durable::write(&directory.join(name), &text)?;
    }
    Ok(())
}
