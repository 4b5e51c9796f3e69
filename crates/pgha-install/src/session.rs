//! One run: from the inventory to an exit code, with whoever is there to be asked.

use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use pgha_install::credentials::pki::{Pki, PkiError};
use pgha_install::credentials::secrets::Secrets;
use pgha_install::engine::interrupt::Interrupt;
use pgha_install::engine::outcome::Outcome;
use pgha_install::engine::run::{self, Aim, Options};
use pgha_install::inventory;
use pgha_install::inventory::model::{Cluster, Host, Leaving, REST_PORT};
use pgha_install::output::Reporter;
use pgha_install::output::event::Event;
use pgha_install::roles::Blueprint;
use pgha_install::roles::binaries::Programs;
use pgha_install::roles::templates::Templates;
use pgha_install::ssh::host_keys::{self, HostKeysError};
use pgha_install::ssh::{Keyring, Session, SshError, Trust, known_hosts};
use tokio::runtime::Runtime;

use crate::cli::Cli;

const OK: u8 = 0;
pub(crate) const FAILED: u8 = 1;
pub(crate) const USAGE: u8 = 2;
const PENDING: u8 = 3;
const SOME_FAILED: u8 = 4;

/// An error before the first host is reached, and its exit code.
pub(crate) struct Early {
    pub(crate) code: u8,
    pub(crate) message: String,
}

/// Reads the inventory, and what is beside it.
pub(crate) fn prepare(cli: &Cli) -> Result<Blueprint, Early> {
    blueprint(cli, load(cli, &read(cli)?)?, Leaving::default())
}

/// The text of the inventory.
pub(crate) fn read(cli: &Cli) -> Result<String, Early> {
    inventory::read(cli.inventory()).map_err(|error| Early { code: USAGE, message: error.to_string() })
}

/// The cluster of an inventory with this text.
pub(crate) fn load(cli: &Cli, text: &str) -> Result<Cluster, Early> {
    // A report of what is wrong with it draws its own heads.
    inventory::load_text(cli.inventory(), text).map_err(|error| Early { code: USAGE, message: error.to_string() })
}

/// All that decides what is wanted.
pub(crate) fn blueprint(cli: &Cli, cluster: Cluster, leaving: Leaving) -> Result<Blueprint, Early> {
    let early = |code: u8, error: &dyn std::fmt::Display| Early { code, message: format!("error: {error}") };
    let programs = Programs::load(cli.programs.as_deref()).map_err(|error| early(USAGE, &error))?;
    Ok(Blueprint {
        secrets: Secrets::load(cli.inventory(), &cluster).map_err(|error| early(FAILED, &error))?,
        pki: pki(cli, &cluster).map_err(|error| early(FAILED, &error))?,
        templates: Templates::new().map_err(|error| early(FAILED, &error))?,
        programs,
        cluster,
        leaving,
    })
}

/// The certificates. If an earlier release has overwritten a CA's certificate, the members still have it.
fn pki(cli: &Cli, cluster: &Cluster) -> Result<Pki, PkiError> {
    Pki::load_or_fetch(cli.inventory(), cluster, |host, file| {
        let session = log_in(cli, cluster, host).ok()?.ok()?;
        let script = format!("cat {file}");
        let output = surroundings().ok()?.0.block_on(session.run(&script, &[], Duration::from_secs(20))).ok()?;
        output.ok().then_some(output.stdout)
    })
}

/// One for all runs of the process: Ctrl-C counts between them, too.
fn surroundings() -> Result<&'static (Runtime, Interrupt), Early> {
    static SURROUNDINGS: OnceLock<(Runtime, Interrupt)> = OnceLock::new();
    if let Some(known) = SURROUNDINGS.get() {
        return Ok(known);
    }
    let runtime = Runtime::new().map_err(|error| Early { code: FAILED, message: format!("error: {error}") })?;
    let interrupt = runtime.block_on(async { Interrupt::listen() });
    Ok(SURROUNDINGS.get_or_init(|| (runtime, interrupt)))
}

/// Runs.
pub(crate) fn start(cli: &Cli, blueprint: &Blueprint) -> Result<Outcome, Early> {
    let failed = |message: String| Early { code: FAILED, message: format!("error: {message}") };
    let (runtime, interrupt) = surroundings()?;
    if interrupt.is_asked() {
        return Err(failed("interrupted; run again to continue".to_owned()));
    }
    let file = known_hosts_of(&blueprint.cluster)?;
    let hosts = blueprint.cluster.hosts.iter().chain(&blueprint.leaving.hosts);
    let hosts: Vec<String> = hosts.map(|host| host.name.to_string()).collect();
    let reporter = Reporter::new(cli.json, &hosts);
    if cli.aim() == Aim::Apply {
        let log = cli.inventory().with_extension("log");
        reporter.log_to(&log).map_err(|error| failed(format!("the log {}: {error}", log.display())))?;
    }
    reporter.say(&Event::started(cli.inventory()));
    let sudo = sudo_password(cli)?;
    let asking = reporter.clone();
    let keyring = Keyring::new(sudo, move |question| asking.hush(|| ask(question)));
    Ok(runtime.block_on(async {
        let options = Options {
            keyring,
            aim: cli.aim(),
            trust: Trust { file, accept_unknown: cli.accept_host_key },
            owner: owner(),
            verb: cli.verb_name(),
            interrupt: interrupt.clone(),
            maintenance: cli.maintenance(),
            figures: cli.inventory().with_extension("figures.json"),
        };
        run::run(blueprint, &options, &reporter, |dangers| agree(cli, blueprint, dangers)).await
    }))
}

/// The exit code for the end of a run.
pub(crate) fn code(cli: &Cli, end: Outcome) -> u8 {
    match end {
        Outcome::Planned(changes) if cli.check && changes > 0 => PENDING,
        Outcome::Done(_) | Outcome::Planned(_) => OK,
        Outcome::Declined | Outcome::Failed => FAILED,
        Outcome::Partly | Outcome::SomeFailed => SOME_FAILED,
    }
}

/// How a host is, before it takes a place or leaves one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HostState {
    /// No connection comes about.
    Unreachable,
    /// It can, and has no member that is in use.
    Idle,
    /// Its member is the primary, or follows one.
    InUse,
}

/// Connects to a host and logs in.
fn log_in(cli: &Cli, cluster: &Cluster, host: &Host) -> Result<Result<Session, SshError>, Early> {
    let (runtime, _) = surroundings()?;
    let trust = Trust { file: known_hosts_of(cluster)?, accept_unknown: cli.accept_host_key };
    let keyring = Keyring::new(sudo_password(cli)?, ask);
    Ok(runtime.block_on(Session::connect(host, &trust, &keyring)))
}

/// Looks at a host. One that can be reached and lets nobody in is no dead one.
pub(crate) fn look_at(cli: &Cli, cluster: &Cluster, host: &Host) -> Result<HostState, Early> {
    let failed = |error: SshError| Early { code: FAILED, message: format!("error: {}: {error}", host.name) };
    let session = match log_in(cli, cluster, host)? {
        Ok(session) => session,
        Err(SshError::Unreachable { .. }) => return Ok(HostState::Unreachable),
        Err(error) => return Err(failed(error)),
    };
    let script = format!("curl -sf -m 3 -o /dev/null http://127.0.0.1:{REST_PORT}/readiness");
    let looked = surroundings()?.0.block_on(session.run(&script, &[], Duration::from_secs(20))).map_err(failed)?;
    Ok(if looked.ok() { HostState::InUse } else { HostState::Idle })
}

/// Has the record follow the keys that a host shows; with `--plan` it stays as it is.
pub(crate) fn follow_keys(
    cli: &Cli,
    cluster: &Cluster,
    host: &Host,
) -> Result<Result<host_keys::Record, HostKeysError>, Early> {
    let file = known_hosts_of(cluster)?;
    let session = match log_in(cli, cluster, host)? {
        Ok(session) => session,
        Err(error) => return Ok(Err(error.into())),
    };
    let compared = surroundings()?.0.block_on(host_keys::compare(host, &session, &file));
    Ok(compared.and_then(|record| {
        if record.is_news() && !cli.plan {
            record.write(&file)?;
        }
        Ok(record)
    }))
}

/// Where host keys are kept.
fn known_hosts_of(cluster: &Cluster) -> Result<PathBuf, Early> {
    cluster.known_hosts.clone().or_else(known_hosts::default_path).ok_or_else(|| Early {
        code: FAILED,
        message: "error: HOME is not set: set ssh.known_hosts in the inventory".to_owned(),
    })
}

/// The password for `sudo`, where a file has it. That may be a pipe, `<(pass show x)`, which is read once.
fn sudo_password(cli: &Cli) -> Result<Option<String>, Early> {
    static PASSWORD: OnceLock<String> = OnceLock::new();
    let Some(path) = &cli.sudo_password_file else { return Ok(None) };
    if let Some(known) = PASSWORD.get() {
        return Ok(Some(known.clone()));
    }
    let text = std::fs::read_to_string(path)
        .map_err(|error| Early { code: USAGE, message: format!("error: cannot read {}: {error}", path.display()) })?;
    let first = text.lines().next().unwrap_or_default().to_owned();
    Ok(Some(PASSWORD.get_or_init(|| first).clone()))
}

/// Asks for something that is not shown; `None` where nobody can be asked.
fn ask(question: &str) -> Option<String> {
    let terminal = console::Term::stderr();
    if !terminal.is_term() || !std::io::stdin().is_terminal() {
        return None;
    }
    terminal.write_str(&format!("{question}: ")).ok()?;
    terminal.read_secure_line().ok().filter(|answer| !answer.is_empty())
}

/// The user that runs this, as another run will read it in the lock.
fn owner() -> String {
    let plain = |text: String| -> String {
        text.chars().filter(|char| char.is_ascii_alphanumeric() || "-._".contains(*char)).collect()
    };
    let user =
        ["USER", "LOGNAME"].iter().find_map(|name| std::env::var(name).ok()).unwrap_or_else(|| "somebody".to_owned());
    let host = std::fs::read_to_string(Path::new("/proc/sys/kernel/hostname")).unwrap_or_default();
    format!("{}@{}", plain(user), plain(host))
}

/// Asks before something that disturbs a running cluster.
fn agree(cli: &Cli, blueprint: &Blueprint, dangers: &[String]) -> bool {
    let cluster = &blueprint.cluster;
    // Who ends a cluster says which.
    let ends = cluster.hosts.is_empty();
    let answer = if ends { cluster.name.as_str() } else { "yes" };
    if if ends { cli.named() == Some(answer) } else { cli.yes } {
        return true;
    }
    let mut error = std::io::stderr();
    let mut tell = |line: &str| {
        // If nobody reads, nobody agrees: the answer below decides.
        let _closed = writeln!(error, "{line}");
    };
    tell("These changes disrupt running services:");
    for danger in dangers {
        tell(&format!("  {danger}"));
    }
    if !std::io::stdin().is_terminal() {
        let how = if ends { "--name and the cluster's name" } else { "--yes" };
        tell(&format!("error: cannot prompt for confirmation; run again with {how} to continue. Nothing was changed."));
        return false;
    }
    tell(if ends { "Continue? Type the name of the cluster:" } else { "Continue? Type yes:" });
    let mut typed = String::new();
    std::io::stdin().read_line(&mut typed).is_ok() && typed.trim() == answer
}
