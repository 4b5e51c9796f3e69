//! `cargo xtask disturb`: runs disturbances on a pgha cluster. `bench` shares their selection and their trials.

use std::{
    fs,
    path::Path,
    process::ExitCode,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use clap::Args;
use pgha_lab::{
    HostSpec, bench, cluster,
    disturbances::{ALL, Disturbance, Entry, Trial},
    faults::PGHA,
    workload::sessions::Port,
};

use crate::{report, shell, stage};

/// Lines of each unit's journal that are saved if a disturbance was not ridden out.
const LINES: usize = 200;

/// Which disturbances to run, and for how long.
#[derive(Args)]
pub(crate) struct Selection {
    /// Run these comma-separated disturbances [default: those of the published table]
    #[arg(long, value_delimiter = ',', value_name = "NAMES", value_parser = ALL.each_ref().map(|it| it.slug))]
    pub(crate) disturbances: Vec<String>,
    /// Comma-separated durations of each disturbance
    #[arg(long, value_delimiter = ',', default_value = "2,5,10,25")]
    seconds: Vec<u64>,
}

impl Selection {
    /// Each disturbance with each duration.
    pub(crate) fn trials(&self) -> impl Iterator<Item = (&'static Disturbance, u64)> {
        let is_chosen = |it: &&Disturbance| match &self.disturbances[..] {
            [] => it.benchmarked,
            named => named.iter().any(|slug| slug == it.slug),
        };
        ALL.iter().filter(is_chosen).flat_map(|it| self.seconds.iter().map(move |seconds| (it, *seconds)))
    }

    /// The same options for the call through sudo.
    pub(crate) fn words(&self) -> impl Iterator<Item = String> {
        let disturbances = self.disturbances.iter().map(|slug| format!("--disturbances={slug}"));
        disturbances.chain(self.seconds.iter().map(|seconds| format!("--seconds={seconds}")))
    }
}

/// The disturbances and their cluster.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    place: report::Place,
    #[command(flatten)]
    site: stage::Site,
}

/// Builds as the calling user, and runs the lab as root.
pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let programs = options.site.prepare(&pgha_lab::requirements::missing_packages())?;
    let directory = options.place.directory("disturb")?;
    if !shell::is_root() {
        let mut words = vec!["disturb".to_owned(), format!("--into={}", directory.display())];
        words.extend(options.selection.words().chain(options.site.words(programs.as_deref())));
        return shell::again(&words);
    }
    let lab = options.site.lab(&cluster::HOSTS.map(HostSpec::container))?;
    let cluster = stage::cluster(&lab, programs.as_deref())?;
    let clients =
        Trial { cluster: &cluster, software: &PGHA, login: &cluster.balancer, ports: &Port::DIRECT, uri: None };
    let mut entries = Vec::new();
    for chosen in options.selection.trials() {
        entries.push(trial(PGHA.name, &clients, chosen, &directory)?);
        let table = bench::disturbance_table(&[(PGHA.name, &entries)]);
        report::write(&directory, format!("# Disturbances\n{table}"), &serde_json::json!({ "disturbances": entries }))?;
    }
    options.site.leave(lab)?;
    Ok(if entries.iter().all(Entry::holds) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs one trial on a side, prints its result, and saves the service logs if pgha did not ride it out.
pub(crate) fn trial(
    side: &str,
    trial: &Trial<'_>,
    (disturbance, seconds): (&Disturbance, u64),
    directory: &Path,
) -> Result<Entry> {
    let (started, slug) = (Instant::now(), disturbance.slug);
    let result = trial.run(disturbance, Duration::from_secs(seconds)).map_err(|error| error.to_string());
    let summary = result.as_ref().map_or_else(|error| format!("FAILED: {error}"), |outcome| format!("{outcome:#}"));
    println!("{side}: {slug} for {seconds} s (took {} s): {summary}", started.elapsed().as_secs());
    let entry = Entry { slug: slug.to_owned(), seconds, error: result.as_ref().err().cloned(), outcome: result.ok() };
    if side == PGHA.name && !entry.holds() {
        let file = directory.join(format!("{slug}-{seconds}.log"));
        let text = format!("{summary}\n{}", cluster::journals(trial.cluster.lab, LINES));
        fs::write(&file, text).with_context(|| format!("writing {}", file.display()))?;
        println!("    service logs: {}", file.display());
    }
    Ok(entry)
}
