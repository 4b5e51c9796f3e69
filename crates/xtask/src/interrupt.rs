//! `cargo xtask interrupt`: kills the installer at a random point of each command, under load. The next run must complete it.

use std::fmt::Write as _;
use std::fs;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use pgha_lab::{Lab, cluster, upkeep, workload};
use serde::Serialize;

use crate::operator::{Operator, SPARE};
use crate::{report, shell, stage};

/// The hosts that change places: three of them have one.
const HOSTS: [&str; 4] = ["db1", "db2", "db3", SPARE];

/// Lists pgha's running services and its configuration files.
const INSTALLED: &str = "systemctl list-units --no-legend --state=running 'pgha-*'; \
    if [ -d /etc/pgha ]; then find /etc/pgha -type f; fi";

/// How often.
#[derive(Args)]
pub(crate) struct Options {
    /// How often each command is interrupted
    #[arg(long, default_value_t = 10)]
    rounds: usize,
    /// Interrupt only `upgrade`
    #[arg(long)]
    upgrades: bool,
    /// Seed for the points of interruption [default: random, and printed]
    #[arg(long)]
    seed: Option<u64>,
    #[command(flatten)]
    place: report::Place,
    #[command(flatten)]
    programs: stage::Programs,
}

/// What came of one verb.
#[derive(Serialize)]
struct Tally {
    verb: &'static str,
    /// How often it was killed.
    broken_off: usize,
    /// How long it takes where nobody kills it, as far as is known: moments are chosen within that.
    #[serde(skip)]
    length: Duration,
    /// How long the next run took, in seconds.
    finished_after: Vec<f64>,
}

/// What a run came to.
#[derive(Serialize)]
struct Report {
    seed: u64,
    verbs: Vec<Tally>,
    clients: Option<workload::Report>,
}

impl Report {
    fn markdown(&self) -> String {
        let mut text = format!(
            "# Interrupted commands\n\nSeed {}.\n\n| Command | Interruptions | Duration of the next run, s |\n|---|---:|---|\n",
            self.seed
        );
        for Tally { verb, broken_off, finished_after, .. } in &self.verbs {
            let took = finished_after.iter().map(|seconds| format!("{seconds:.0}")).collect::<Vec<_>>().join(", ");
            let _infallible = writeln!(text, "| {verb} | {broken_off} | {took} |");
        }
        if let Some(clients) = &self.clients {
            let _infallible = writeln!(text, "\n{clients}");
        }
        text
    }
}

/// Prepares as the caller, plays as root.
pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    pgha_lab::requirements::check_system()?;
    let directory = options.place.directory("interrupt")?;
    let programs = options.programs.ready()?;
    let seed = options.seed.unwrap_or_else(|| fastrand::u64(..=u64::from(u32::MAX)));
    if !shell::is_root() {
        let words = ["interrupt".to_owned(), format!("--rounds={}", options.rounds), format!("--seed={seed}")];
        let places = [format!("--into={}", directory.display()), format!("--programs={}", programs.display())];
        let upgrades = options.upgrades.then(|| "--upgrades".to_owned());
        return shell::again(&words.into_iter().chain(places).chain(upgrades).collect::<Vec<_>>());
    }
    println!("seed {seed}");
    let hosts: Vec<&str> = cluster::HOSTS.into_iter().chain([SPARE]).collect();
    let lab = Lab::up(&hosts)?;
    let operator = Operator::new(&lab, &programs)?;
    finish(&operator, "", &[])?;
    let clients = operator.clients()?;
    let tally = |(verb, seconds)| Tally {
        verb,
        broken_off: 0,
        length: Duration::from_secs(seconds),
        finished_after: Vec::new(),
    };
    let verbs = [("add", 20), ("remove", 8), ("replace", 40), ("upgrade", 50)].map(tally).into();
    let mut rounds =
        Rounds { operator, random: fastrand::Rng::with_seed(seed), report: Report { seed, verbs, clients: None } };
    let played = (1..=options.rounds).try_for_each(|round| {
        println!("\nround {round}");
        if !options.upgrades {
            rounds.change_hosts()?;
        }
        rounds.upgrade(round)?;
        report::write(&directory, rounds.report.markdown(), &rounds.report)
    });
    let mut report = rounds.report;
    report.clients = Some(clients.finish()?);
    report::write(&directory, report.markdown(), &report)?;
    println!("\n{}\nwritten to {}", report.markdown(), directory.display());
    if let Err(error) = played {
        eprintln!("{}", cluster::journals(&lab, 15));
        return Err(error);
    }
    lab.down()?;
    let holds = report.clients.as_ref().is_some_and(workload::Report::holds);
    Ok(if holds { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

struct Rounds<'a> {
    operator: Operator<'a>,
    random: fastrand::Rng,
    report: Report,
}

impl Rounds<'_> {
    /// Each verb that changes who belongs to the cluster, once.
    fn change_hosts(&mut self) -> Result<()> {
        let text = fs::read_to_string(self.operator.inventory())?;
        let free = self.free()?;
        let address = self.operator.lab.host(free)?.address().to_string();
        let host = format!("\n[[hosts]]\nname = \"{free}\"\naddress = \"{address}\"\nroles = [\"postgres\"]\n");
        // Before the sections that follow the hosts.
        let (hosts, rest) = text.split_once("# The lab's clients").context("no end of the hosts")?;
        fs::write(
            self.operator.inventory(),
            format!("{}{host}\n# The lab's clients{rest}", hosts.trim_end().to_owned() + "\n"),
        )?;
        self.interrupt("add", "", &[], |_| false)?;
        self.interrupt("remove", "remove", &[free], |text| !names(text, free))?;
        self.require_uninstalled(free)?;
        let others: Vec<&str> = HOSTS.into_iter().filter(|name| *name != free).collect();
        let old = self.random.choice(others).context("no other host")?;
        self.interrupt("replace", "replace", &[old, free, "--address", &address], |text| !names(text, old))?;
        self.require_uninstalled(old)
    }

    /// No plan shows what is left on a host that the inventory no longer lists.
    fn require_uninstalled(&self, host: &str) -> Result<()> {
        let left = self.operator.lab.host(host)?.run(INSTALLED)?;
        ensure!(left.trim().is_empty(), "{host} has left the cluster, but still has:\n{left}");
        Ok(())
    }

    fn upgrade(&mut self, round: usize) -> Result<()> {
        let free = self.free()?;
        for name in HOSTS.into_iter().filter(|name| *name != free) {
            upkeep::offer_newer_postgres(&self.operator.lab.host(name)?, round)?;
        }
        self.interrupt("upgrade", "upgrade", &[], |_| false)
    }

    /// The host that has no place in the inventory.
    fn free(&self) -> Result<&'static str> {
        let text = fs::read_to_string(self.operator.inventory())?;
        HOSTS.into_iter().find(|name| !names(&text, name)).context("every host has a place")
    }

    /// Kills the installer after a while, and has the next run finish; `is_done` where the inventory says that only little was left.
    fn interrupt(
        &mut self,
        title: &'static str,
        verb: &str,
        words: &[&str],
        is_done: impl Fn(&str) -> bool,
    ) -> Result<()> {
        let tally = self.report.verbs.iter_mut().find(|tally| tally.verb == title).context("an unknown verb")?;
        let moment = Duration::from_millis(self.random.u64(300..u64::try_from(tally.length.as_millis())?));
        let began = Instant::now();
        let log = tempfile::NamedTempFile::new()?;
        let (stdout, stderr) = (log.as_file().try_clone()?, log.as_file().try_clone()?);
        let mut installer = self.operator.command(verb, words).stdout(stdout).stderr(stderr).spawn()?;
        while began.elapsed() < moment && installer.try_wait()?.is_none() {
            thread::sleep(Duration::from_millis(20));
        }
        installer.kill()?;
        let status = installer.wait()?;
        let killed = status.code().is_none();
        ensure!(killed || status.success(), "{title} failed by itself with {status}:\n{}", fs::read_to_string(&log)?);
        let after = began.elapsed();
        tally.broken_off += usize::from(killed);
        if !killed {
            tally.length = after;
        }
        let done = is_done(&fs::read_to_string(self.operator.inventory())?);
        let (verb, words) = if done { ("", &[][..]) } else { (verb, words) };
        let before = fs::read_to_string(&log)?;
        let took = finish(&self.operator, verb, words)
            .with_context(|| format!("after a run of {:.1} s that printed:\n{before}", after.as_secs_f64()))?;
        let what = if killed { "killed" } else { "finished" };
        println!("{title}: {what} after {:.1} s; the next run took {:.1} s", after.as_secs_f64(), took.as_secs_f64());
        tally.finished_after.push(took.as_secs_f64());
        // Nothing is left to do.
        let verb = if verb == "upgrade" { verb } else { "" };
        finish(&self.operator, verb, &["--plan", "--check"]).map(drop)
    }
}

/// Whether an inventory has a host.
fn names(text: &str, host: &str) -> bool {
    text.contains(&format!("name = \"{host}\""))
}

fn finish(operator: &Operator<'_>, verb: &str, words: &[&str]) -> Result<Duration> {
    let began = Instant::now();
    let output = operator.command(verb, words).output().context("cannot run pgha-install")?;
    if !output.status.success() {
        let (said, why) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        bail!("pgha-install {verb} {}: {}\n{said}{why}", words.join(" "), output.status);
    }
    Ok(began.elapsed())
}
