//! `cargo xtask bench`: measures the same faults and disturbances on the README's cluster and on one of Patroni, or of another build of pgha.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, ValueEnum};
use pgha_lab::{
    Lab,
    bench::{self, Application, Entry, Paths, Report, Rest, SUBJECTS, Side, Subject, Throughput, WarmUp},
    cluster::{Cluster, DATABASES},
    disturbances::Trial,
    faults::{CONVERGED, PGHA, Software},
    peer::{Model, PATRONI, Profile, Programs, admit, install_patroni},
    quickstart::{Quickstart, VIRTUAL_IP, WRITE_PORT, move_virtual_ip},
    release::{self, Debian},
    workload::{crowd, load, sessions::Port},
};

use crate::{disturb, packages, report, shell, stage};

/// A table of the report.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Table {
    Faults,
    Disturbances,
    Throughput,
    WarmUp,
    Pooler,
}

/// A column of the comparison with Patroni.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Column {
    Pgha,
    PatroniDefaults,
    PatroniTightest,
}

/// What to measure, and where to write the report.
#[derive(Args)]
pub(crate) struct Options {
    /// Measure only these comma-separated tables; throughput needs --baseline, and warm-up and pooler run alone [default: those that --only and
    /// --disturbances select from, or faults and disturbances]
    #[arg(long, value_delimiter = ',', requires_if("throughput", "baseline"))]
    table: Vec<Table>,
    /// Measure only these comma-separated subjects. pgha is always installed, because Patroni gets its settings
    #[arg(long, value_delimiter = ',', conflicts_with_all = ["baseline", "baseline_debian", "tightest_only"])]
    subjects: Vec<Column>,
    #[command(flatten)]
    selection: disturb::Selection,
    /// Measure only these comma-separated faults: switchover, postmaster-killed, postgres-frozen, agent-killed,
    /// agent-frozen, agent-kept-frozen, power-loss, sync-power-loss, async-power-loss, power-loss-series,
    /// zookeeper-leader-lost-with-primary, host-frozen, network-cut, sync-network-cut, async-network-cut, blackout, power-on,
    /// power-on-after-20. Only on request, because they raise `max_connections` for the whole run: switchover-200, switchover-2000
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Number of trials per fault for pgha, of which the median is reported; Patroni gets one
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    times: u32,
    /// Measure Patroni only with its tightest settings, not with its defaults
    #[arg(long)]
    tightest_only: bool,
    /// Skip the minute per cluster that measures idle resource use
    #[arg(long)]
    skip_idle: bool,
    /// Compare with the pgha binaries in this directory instead of with Patroni
    #[arg(long, value_name = "DIRECTORY")]
    baseline: Option<PathBuf>,
    /// Compare with pgha on hosts of this Debian release instead of with Patroni
    #[arg(long, value_name = "RELEASE")]
    baseline_debian: Option<Debian>,
    #[command(flatten)]
    place: report::Place,
    #[command(flatten)]
    programs: stage::Programs,
}

impl Options {
    fn has_table(&self, table: Table) -> bool {
        let implied: &[Table] = match (self.only.is_empty(), self.selection.disturbances.is_empty()) {
            (false, true) => &[Table::Faults],
            (true, false) => &[Table::Disturbances],
            _ => &[Table::Faults, Table::Disturbances],
        };
        if self.table.is_empty() { implied } else { &self.table }.contains(&table)
    }

    fn has_column(&self, column: Column) -> bool {
        let is_skipped = self.tightest_only && column == Column::PatroniDefaults;
        !is_skipped && (self.subjects.is_empty() || self.subjects.contains(&column))
    }

    fn profiles(&self) -> Vec<Profile> {
        let all = [(Column::PatroniDefaults, Profile::Defaults), (Column::PatroniTightest, Profile::Tightest)];
        all.into_iter().filter(|(column, _)| self.has_column(*column)).map(|(_, profile)| profile).collect()
    }
}

/// An option for the call through sudo.
fn word(option: &str, value: &impl ValueEnum) -> Option<String> {
    Some(format!("--{option}={}", value.to_possible_value()?.get_name()))
}

/// Builds as the calling user, and runs the lab as root.
pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let subjects = chosen(&options.only)?;
    let is_pooler = options.has_table(Table::Pooler);
    let is_alone = is_pooler || options.has_table(Table::WarmUp);
    ensure!(!is_alone || options.table.len() == 1, "warm-up and pooler need hosts of their own; measure each alone");
    let baseline = options.baseline.as_deref().map(baseline).transpose()?;
    let with_patroni = !is_pooler && baseline.is_none() && options.baseline_debian.is_none();
    ensure!(
        !with_patroni || release::current() == Debian::default(),
        "Patroni is measured only on Debian 12; to compare two releases, add --baseline-debian 12"
    );
    pgha_lab::requirements::check_system()?;
    let directory = options.place.directory("bench")?;
    let programs = options.programs.ready()?;
    packages::ensure(&[if is_alone || options.has_table(Table::Throughput) {
        load::PACKAGE
    } else {
        "postgresql-client-15"
    }])?;
    // Root reuses the calling user's installation of Patroni, or retries and reports why it fails.
    let other = if with_patroni {
        Other::Patroni((!options.profiles().is_empty()).then(|| peer(&directory)))
    } else {
        let debian = options.baseline_debian.unwrap_or_else(release::current);
        Other::Baseline(baseline.unwrap_or_else(|| programs.clone()), debian)
    };
    if !shell::is_root() {
        let mut words = vec!["bench".to_owned(), format!("--programs={}", programs.display())];
        words.push(format!("--into={}", directory.display()));
        words.push(format!("--times={}", options.times));
        words.extend(options.tightest_only.then(|| "--tightest-only".to_owned()));
        words.extend(options.skip_idle.then(|| "--skip-idle".to_owned()));
        words.extend(options.table.iter().filter_map(|table| word("table", table)));
        words.extend(options.subjects.iter().filter_map(|column| word("subjects", column)));
        words.extend(options.selection.words());
        if !options.only.is_empty() {
            words.push(format!("--only={}", options.only.join(",")));
        }
        if let Other::Baseline(baseline, debian) = &other {
            words.push(format!("--baseline={}", baseline.display()));
            words.push(format!("--baseline-debian={}", debian.name()));
        }
        return shell::again(&words);
    }

    if is_pooler {
        let paths = Paths::measure(&programs)?;
        report::write(&directory, paths.markdown(), &paths)?;
        println!("\n{}\nwritten to {}", paths.markdown(), directory.display());
        return Ok(ExitCode::SUCCESS);
    }
    let bench = Bench { subjects, programs: &programs, directory: &directory, options };
    let report = match other {
        Other::Patroni(peer) => bench.against_patroni(peer)?,
        Other::Baseline(baseline, debian) => bench.against_baseline(&baseline, debian)?,
    };
    report::write(&directory, report.markdown(), &report)?;
    println!("\n{}\nwritten to {}", report.markdown(), directory.display());
    // Patroni's results never decide the exit status.
    let held = if options.has_column(Column::Pgha) && options.table != [Table::Throughput] {
        report.sides.iter().any(|side| side.name == PGHA.name && side.holds())
            && report.warm_up.iter().all(|(name, side)| *name != PGHA.name || side.failures.is_empty())
    } else {
        report.missing.is_empty()
    };
    Ok(if held { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// What this build is compared with.
enum Other {
    /// `None` if no profile is selected.
    Patroni(Option<Result<Programs>>),
    /// The directory of a build of pgha, and the release of its hosts.
    Baseline(PathBuf, Debian),
}

/// The absolute path of a directory that has all of pgha's binaries.
fn baseline(directory: &Path) -> Result<PathBuf> {
    for program in stage::PROGRAMS {
        let path = directory.join(program);
        ensure!(path.is_file(), "{} is missing: --baseline needs the directory of a release build", path.display());
    }
    Ok(std::path::absolute(directory)?)
}

/// Installs Patroni, unless the directory already has it.
fn peer(directory: &Path) -> Result<Programs> {
    if let Some(programs) = Programs::find(directory) {
        return Ok(programs);
    }
    packages::ensure(&[Programs::PACKAGE]).context("Python cannot be installed")?;
    Ok(Programs::ensure(directory)?)
}

/// One comparison.
struct Bench<'a> {
    subjects: Vec<&'static Subject>,
    /// The directory of pgha's binaries.
    programs: &'a Path,
    directory: &'a Path,
    options: &'a Options,
}

/// The cluster of one column.
struct Measured<'a> {
    name: &'static str,
    cluster: &'a Cluster<'a>,
    software: &'a Software,
    application: &'a Application,
}

impl Bench<'_> {
    fn against_patroni(&self, peer: Option<Result<Programs>>) -> Result<Report> {
        let mut report = Report { peer: Some(Programs::version()), ..Report::default() };
        let (model, application) = self.ours(&mut report, PGHA.name, self.programs)?;
        let Some(peer) = peer else { return Ok(report) };
        let missing = match peer {
            Ok(programs) => self
                .theirs(&mut report, &programs, &model, &application)
                .err()
                .map(|error| format!("The measurement of Patroni ended early: {error:#}")),
            Err(error) => Some(format!("Patroni was not measured, because it cannot be installed here: {error:#}")),
        };
        if let Some(missing) = missing {
            let missing = missing.replace('\n', " ");
            println!("\n{missing}");
            report.missing.push(missing);
        }
        Ok(report)
    }

    /// The baseline comes first, so that a ratio above 1 means that this build is slower.
    fn against_baseline(&self, baseline: &Path, debian: Debian) -> Result<Report> {
        let (mut report, selected) = (Report::default(), release::current());
        if self.options.has_table(Table::Throughput) {
            report.throughput = Some(Throughput::measure(baseline, self.programs)?);
        }
        if self.options.table != [Table::Throughput] {
            release::select(debian);
            self.ours(&mut report, "baseline", baseline)?;
            release::select(selected);
            self.ours(&mut report, PGHA.name, self.programs)?;
        }
        Ok(report)
    }

    /// Measures pgha on new hosts, and returns what Patroni's cluster copies from it. Both builds get this one's inventory.
    fn ours(&self, report: &mut Report, name: &'static str, programs: &Path) -> Result<(Model, Application)> {
        println!("\ninstalling {name}");
        let lab = self.hosts()?;
        let quickstart = Quickstart::of(&lab)?;
        quickstart.init(self.programs, &["--virtual-ip", &VIRTUAL_IP.to_string()])?;
        if self.subjects.iter().any(|subject| subject.connections > 0) {
            quickstart.add_to_postgres(&format!("parameters.max_connections = {}", crowd::MAX_CONNECTIONS))?;
        }
        if self.options.has_table(Table::WarmUp) {
            quickstart.add_to_postgres(WarmUp::PARAMETERS)?;
        }
        quickstart.install(programs)?;
        let cluster = quickstart.cluster((VIRTUAL_IP, WRITE_PORT).into())?;
        let application = Application { uri: quickstart.printed("Connect")?, login: quickstart.application(&cluster)? };
        let model = Model::of(&cluster)?;
        let measured = Measured { name, cluster: &cluster, software: &PGHA, application: &application };
        if self.options.has_column(Column::Pgha)
            && let Err(error) = self.side(report, &measured, self.options.times)
        {
            if Self::last(report)?.holds() {
                return Err(error);
            }
            // The report has the failed trial, and the other sides get new hosts.
            report.missing.push(format!("The measurement of {name} ended early: {error:#}").replace('\n', " "));
        }
        lab.down()?;
        Ok((model, application))
    }

    /// Measures Patroni with its defaults and then with its shortest timeouts, each on new hosts.
    fn theirs(&self, report: &mut Report, programs: &Programs, model: &Model, application: &Application) -> Result<()> {
        for profile in self.options.profiles() {
            println!("\ninstalling Patroni {}", Programs::version());
            let lab = self.hosts()?;
            let cluster = install_patroni(&lab, programs, model, profile).context("Patroni could not be installed")?;
            let application = &admit(&cluster, application)?;
            self.side(
                report,
                &Measured { name: profile.name(), cluster: &cluster, software: &PATRONI, application },
                1,
            )?;
            lab.down()?;
        }
        Ok(())
    }

    fn hosts(&self) -> Result<Lab> {
        let lab = Lab::up(&DATABASES)?;
        if self.options.has_table(Table::WarmUp) {
            WarmUp::fit_disks(&lab)?;
        }
        Ok(lab)
    }

    /// Measures one side. Fails only if the cluster cannot be restored after a failed trial.
    fn side(&self, report: &mut Report, measured: &Measured<'_>, times: u32) -> Result<()> {
        report.sides.push(Side::new(measured.name));
        // The faults come first, because one of them needs a new cluster.
        if self.options.has_table(Table::Faults) {
            self.faults(report, measured, times)?;
        }
        if self.options.has_table(Table::Disturbances) {
            self.disturbances(report, measured)?;
        }
        if self.options.has_table(Table::WarmUp) {
            report.warm_up.push((measured.name, WarmUp::measure(measured.cluster, measured.software)));
            report::write(self.directory, report.markdown(), report)?;
        }
        Ok(())
    }

    fn faults(&self, report: &mut Report, measured: &Measured<'_>, times: u32) -> Result<()> {
        let Measured { name, cluster, software, application } = *measured;
        if !self.options.skip_idle {
            println!("\n{name}: resource use when idle");
            match Rest::watch(cluster, software) {
                Ok(rest) => Self::last(report)?.rest = Some(rest),
                Err(error) => report.missing.push(format!("Resource use of {name}: {error}")),
            }
        }
        for subject in &self.subjects {
            println!("{name}: {}", subject.name);
            let trial =
                || bench::measure(subject, cluster, software, application).inspect(|figures| println!("  {figures}"));
            let result = trial().and_then(|first| (1..times).try_fold(first, |all, _| Ok(all.and(trial()?))));
            let failed = result.as_ref().inspect_err(|error| println!("  FAILED: {error}")).is_err();
            Self::last(report)?.entries.push(Entry::new(subject, result));
            // After every fault, so that an interrupted run leaves a report.
            report::write(self.directory, report.markdown(), report)?;
            if failed {
                bench::repair(cluster, software).with_context(|| format!("cannot restore the cluster of {name}"))?;
            }
        }
        Ok(())
    }

    fn disturbances(&self, report: &mut Report, measured: &Measured<'_>) -> Result<()> {
        let Measured { name, cluster, software, application: Application { uri, login } } = *measured;
        let trial = Trial { cluster, software, login, ports: &Port::ON_MEMBERS, uri: Some(uri) };
        for chosen in self.options.selection.trials() {
            // As after an installation.
            move_virtual_ip(cluster, software, &cluster.host(&cluster.await_complete(CONVERGED)?.primary)?)?;
            let entry = disturb::trial(name, &trial, chosen, self.directory)?;
            let failed = entry.error.is_some();
            Self::last(report)?.disturbances.push(entry);
            report::write(self.directory, report.markdown(), report)?;
            if failed {
                bench::repair(cluster, software).with_context(|| format!("cannot restore the cluster of {name}"))?;
            }
        }
        Ok(())
    }

    fn last(report: &mut Report) -> Result<&mut Side> {
        report.sides.last_mut().context("no side is being measured")
    }
}

/// The selected faults, in the order in which they run.
fn chosen(only: &[String]) -> Result<Vec<&'static Subject>> {
    let all: &'static [Subject] = &SUBJECTS;
    if let Some(unknown) = only.iter().find(|slug| all.iter().all(|subject| subject.slug != **slug)) {
        let names: Vec<_> = all.iter().map(|subject| subject.slug).collect();
        bail!("there is no benchmark `{unknown}`; choose from {}", names.join(", "));
    }
    let is_chosen = |subject: &&Subject| {
        if only.is_empty() { subject.connections == 0 } else { only.iter().any(|slug| slug == subject.slug) }
    };
    let mut chosen: Vec<_> = all.iter().filter(is_chosen).collect();
    chosen.sort_by_key(|subject| !subject.needs_new_cluster());
    Ok(chosen)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rejoin_is_measured_before_any_other_failover() {
        let order = |only: &[String]| chosen(only).unwrap().iter().map(|subject| subject.slug).collect::<Vec<_>>();
        assert_eq!(order(&[])[0], "power-on");
        assert_eq!(order(&[]).len(), SUBJECTS.len() - 2);
        let only = ["blackout", "power-on", "switchover"].map(str::to_owned);
        assert_eq!(order(&only), ["power-on", "switchover", "blackout"]);
    }
}
