//! Runs one trial of a fault, prints its result, and saves the service logs if it fails.

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use pgha_lab::{
    Lab,
    cluster::{self, Cluster},
    faults::{self, Entry, Fault},
};

/// Lines of each unit's journal that are saved after a failed trial.
const LINES: usize = 200;

/// The outage may be longer than usual by `allowance`. Fails only if the cluster cannot be restored after a failed trial.
pub(crate) fn run(
    lab: &Lab,
    cluster: &Cluster<'_>,
    fault: &Fault,
    allowance: Duration,
    directory: &Path,
) -> Result<Entry> {
    let started = Instant::now();
    let result = fault.run_with(cluster, allowance);
    let took = started.elapsed().as_secs_f64();
    match &result {
        Ok(outcome) => println!("  {outcome} ({took:.1} s)"),
        Err(error) => {
            println!("  FAILED: {error} ({took:.1} s)");
            let file = directory.join(format!("{}.log", fault.slug));
            let text = format!("{}: {error}\n{}", fault.name, cluster::journals(lab, LINES));
            fs::write(&file, text).with_context(|| format!("writing {}", file.display()))?;
            println!("  service logs: {}", file.display());
            faults::repair(cluster).context("cannot restore the cluster after the failed trial")?;
        }
    }
    Ok(Entry::new(fault, took, result))
}
