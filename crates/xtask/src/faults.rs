//! `cargo xtask faults`: injects one fault after another into a cluster, and writes a report.

use std::{fs, path::Path, process::ExitCode, time::Duration};

use anyhow::{Result, bail};
use clap::Args;
use pgha_lab::{
    HostSpec, Lab,
    cluster::{self, Cluster, DATABASES},
    faults::{self, Fault, Report},
    workload::guarantees,
};

use crate::{report, shell, stage, trial};

/// Which faults to inject, and where to write the report.
#[derive(Args)]
pub(crate) struct Options {
    /// Inject only these faults: comma-separated names from `--list`
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Inject only the faults of this group
    #[arg(long, conflicts_with = "only", value_parser = faults::GROUPS.map(|(group, _)| group))]
    group: Option<String>,
    /// Number of trials per fault
    #[arg(long, default_value_t = 1)]
    times: u32,
    /// List the faults, with the behavior that each requires, and exit
    #[arg(long)]
    list: bool,
    /// Run one host as an emulated VM, and inject only the groups guest, watchdog and clock
    #[arg(long)]
    machine: bool,
    #[command(flatten)]
    place: report::Place,
    #[command(flatten)]
    site: stage::Site,
}

/// Builds as the calling user, and runs the lab as root.
pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let chosen = chosen(options)?;
    if options.list {
        for fault in chosen {
            println!("{:<36} {}\n{:<36} {}", fault.slug, fault.name, "", fault.required);
        }
        return Ok(ExitCode::SUCCESS);
    }
    let mut missing = pgha_lab::requirements::missing_packages();
    missing.push(guarantees::PACKAGE);
    if options.machine {
        missing.extend(pgha_lab::requirements::missing_machine_packages());
    }
    let programs = options.site.prepare(&missing)?;
    let directory = options.place.directory("faults")?;
    if !shell::is_root() {
        let mut words = vec!["faults".to_owned(), format!("--into={}", directory.display())];
        words.extend(options.site.words(programs.as_deref()));
        words.push(format!("--times={}", options.times));
        words.extend(options.machine.then(|| "--machine".to_owned()));
        words.extend(options.group.iter().map(|group| format!("--group={group}")));
        if !options.only.is_empty() {
            words.push(format!("--only={}", options.only.join(",")));
        }
        return shell::again(&words);
    }

    let lab = options.site.lab(&hosts(options.machine))?;
    let cluster = if options.machine {
        machine_cluster(&lab, programs.as_deref(), &directory)?
    } else {
        let cluster = stage::cluster(&lab, programs.as_deref())?;
        faults::declare_slot(&cluster)?;
        cluster
    };
    let mut report = Report::default();
    for round in 1..=options.times {
        for (number, fault) in chosen.iter().enumerate() {
            println!("\n{round}.{} {}", number + 1, fault.name);
            report.faults.push(trial::run(&lab, &cluster, fault, Duration::ZERO, &directory)?);
            // After every trial, so that an interrupted run leaves a report.
            report::write(&directory, report.markdown(), &report)?;
        }
    }
    options.site.leave(lab)?;
    println!("\n{}\nwritten to {}", report.markdown(), directory.display());
    Ok(if report.holds() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Its inventory is in the report's directory.
fn machine_cluster<'a>(lab: &'a Lab, programs: Option<&Path>, directory: &Path) -> Result<Cluster<'a>> {
    let inventory = directory.canonicalize()?.join("lab.toml");
    let Some(programs) = programs else { return Ok(Cluster::open(lab, &inventory.with_extension("secrets.toml"))?) };
    let text = fs::read_to_string(stage::inventory())?;
    fs::write(&inventory, text.replace("\n[cluster]\n", &format!("\n[cluster]\n{}\n", faults::MACHINE_TIMING)))?;
    stage::install_from(lab, programs, &inventory)
}

/// The cluster's hosts; the first database may be a virtual machine.
fn hosts(machine: bool) -> Vec<HostSpec> {
    let kind = |name: &&str| {
        if machine && *name == DATABASES[0] { HostSpec::machine(*name) } else { HostSpec::container(*name) }
    };
    cluster::HOSTS.iter().map(kind).collect()
}

fn chosen(options: &Options) -> Result<Vec<&'static Fault>> {
    let only = &options.only;
    let fits = |fault: &Fault| options.list || fault.machine == options.machine;
    for slug in only {
        match faults::all().find(|fault| fault.slug == *slug) {
            None => bail!("there is no fault `{slug}`; `cargo xtask faults --list` lists them"),
            Some(fault) if fits(fault) => {}
            Some(fault) if fault.machine => bail!("`{slug}` needs --machine"),
            Some(_) => bail!("`{slug}` runs without --machine"),
        }
    }
    let named = |fault: &&Fault| only.is_empty() || only.iter().any(|slug| slug == fault.slug);
    let groups =
        faults::GROUPS.into_iter().filter(|(group, _)| options.group.as_ref().is_none_or(|wanted| wanted == group));
    let chosen: Vec<_> = groups.flat_map(|(_, faults)| faults).filter(|fault| fits(fault)).filter(named).collect();
    if chosen.is_empty() {
        bail!("this group {}", if options.machine { "runs without --machine" } else { "needs --machine" });
    }
    Ok(chosen)
}
