//! What a command gets from the command line, and how it starts a run on the hosts.

use std::cell::{Cell, OnceCell};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use pgha_inventory::model::{Cluster, Host};
use pgha_ssh::{Keyring, Session, SshError, Trust, known_hosts};

use super::error::CommandError;
use super::prompts::{Answer, Prompts};
use super::unmigrated::require_migrated;
use crate::engine::behavior::Acceptance;
use crate::engine::interrupt::Interrupt;
use crate::engine::outcome::Outcome;
use crate::engine::stages::{self, Hosts, RunOptions};
use crate::gitignore;
use crate::host::login;
use crate::output::Reporter;
use crate::output::event::{Event, Failure};
use crate::roles::Blueprint;

/// The options that all verbs have.
#[derive(Clone)]
pub(crate) struct Options {
    pub(crate) inventory: PathBuf,
    /// The verb's name in the hosts' run log.
    pub(crate) verb: &'static str,
    /// `--plan`, or a verb that only inspects: the hosts are neither locked nor changed, and no log is written.
    pub(crate) read_only: bool,
    pub(crate) assume_yes: bool,
    /// `--force`: switchovers and restarts interrupt long transactions through the pooler.
    pub(crate) force: bool,
    /// Whether the verb brings the hosts to the state of the inventory, or compares them with it.
    pub(crate) applies_inventory: bool,
    pub(crate) rolls_back: bool,
    pub(crate) recreates: bool,
    /// `remove` and `replace` without `--abandon-backups`: the run must not shorten the recovery window.
    pub(crate) keeps_backups: bool,
    pub(crate) acceptance: Acceptance,
    pub(crate) json: bool,
    pub(crate) verbose: bool,
    pub(crate) accept_host_key: bool,
    pub(crate) sudo_password_file: Option<PathBuf>,
    pub(crate) programs: Option<PathBuf>,
}

/// One invocation of the installer, which can consist of several runs on the hosts.
pub(crate) struct Context {
    pub(crate) options: Options,
    pub(crate) prompts: Prompts,
    /// `user@machine`, for the hosts' lock, run log and workflow progress.
    pub(crate) operator: String,
    /// The inventory as the command has found it.
    pub(super) original: OnceCell<Arc<str>>,
    interrupt: Interrupt,
    /// Shared by all runs: each password is prompted for once, and the password file may be a pipe.
    keyring: OnceCell<Keyring>,
    /// The reporter of the current run, whose progress bars would overwrite a password prompt.
    current: Arc<Mutex<Option<Reporter>>>,
    /// A workflow has already reported `started` for its first run.
    is_announced: Cell<bool>,
}

impl Context {
    pub(crate) fn new(options: Options, prompts: Prompts, interrupt: Interrupt) -> Self {
        Self {
            options,
            prompts,
            operator: pgha_client::operator::login(),
            original: OnceCell::new(),
            interrupt,
            keyring: OnceCell::new(),
            current: Arc::default(),
            is_announced: Cell::new(false),
        }
    }

    /// The same invocation for the inventory of the other site.
    pub(crate) fn for_inventory(&self, inventory: &Path) -> Result<Self, CommandError> {
        let options = Options { inventory: inventory.to_owned(), ..self.options.clone() };
        Ok(Self {
            keyring: OnceCell::from(self.keyring()?.clone()),
            current: Arc::clone(&self.current),
            ..Self::new(options, self.prompts, self.interrupt.clone())
        })
    }

    /// Connects to the hosts of `blueprint`, runs `body` and disconnects. An `Err` of `body` is an early end of the run.
    pub(crate) async fn with_hosts(
        &self,
        blueprint: &Blueprint,
        body: impl AsyncFnOnce(&Hosts<'_>) -> Result<Outcome, Outcome>,
    ) -> Result<Outcome, CommandError> {
        self.check_interrupt()?;
        let trust = self.trust(&blueprint.cluster)?;
        let hosts = blueprint.cluster.hosts.iter().chain(&blueprint.leaving.hosts);
        let reporter = self.begin_run(&hosts.map(|host| host.name.to_string()).collect::<Vec<_>>())?;
        self.ignore_named_secrets(&blueprint.cluster);
        let (keyring, options) = (self.keyring()?, self.run_options());
        let outcome = match stages::connect(blueprint, options, &reporter, &trust, keyring).await {
            Ok(hosts) => {
                let checked = Box::pin(require_migrated(&blueprint.cluster, &hosts.remotes, options.verb)).await;
                let (Ok(outcome) | Err(outcome)) = match checked {
                    Ok(()) => Box::pin(body(&hosts)).await,
                    Err(failure) => Err(hosts.fail(failure)),
                };
                stages::disconnect(&hosts.remotes).await;
                outcome
            }
            Err(outcome) => outcome,
        };
        self.end_run();
        Ok(outcome)
    }

    /// Reports the start of a run on these hosts.
    pub(crate) fn begin_run(&self, hosts: &[String]) -> Result<Reporter, CommandError> {
        let reporter = self.reporter(hosts)?;
        self.report_start(&reporter);
        self.set_current(Some(reporter.clone()));
        Ok(reporter)
    }

    pub(crate) fn end_run(&self) {
        self.set_current(None);
    }

    pub(crate) fn run_options(&self) -> RunOptions<'_> {
        RunOptions {
            verb: self.options.verb,
            operator: &self.operator,
            read_only: self.options.read_only,
            force: self.options.force,
            applies_inventory: self.options.applies_inventory,
            original: self.original.get().map(|text| &**text),
            rolls_back: self.options.rolls_back,
            recreates: self.options.recreates,
            acceptance: &self.options.acceptance,
            interrupt: &self.interrupt,
        }
    }

    /// Connects to one host outside of a run. The outer error concerns the local configuration.
    pub(crate) async fn log_in(
        &self,
        cluster: &Cluster,
        host: &Host,
    ) -> Result<Result<Session, SshError>, CommandError> {
        let (trust, keyring) = (self.trust(cluster)?, self.keyring()?);
        Ok(Box::pin(login::log_in(host, &trust, keyring)).await)
    }

    /// Whether the operator accepts disruptive changes, with `--yes` or at the prompt.
    pub(crate) fn confirm(&self, dangers: &[String]) -> bool {
        self.options.assume_yes || (self.prompts.confirm)(dangers, Answer::Yes)
    }

    pub(crate) fn check_interrupt(&self) -> Result<(), CommandError> {
        if self.interrupt.is_requested() {
            return Err(CommandError::failed("interrupted; run again to continue"));
        }
        Ok(())
    }

    /// Reports `started` ahead of the first run, so that it precedes the events of a workflow.
    pub(crate) fn announce(&self) -> Result<Reporter, CommandError> {
        let reporter = self.reporter(&[])?;
        self.report_start(&reporter);
        self.is_announced.set(true);
        Ok(reporter)
    }

    /// Prints a note outside of a run.
    pub(crate) fn remark(&self, text: String) {
        Reporter::new(self.options.json, &[]).report(&Event::Remark { text });
    }

    /// Prints the error that ended the command; with `--json`, also as events.
    pub(crate) fn report(&self, error: &CommandError) {
        if matches!(error, CommandError::Stopped(_)) {
            return;
        }
        let message = error.to_string();
        if self.options.json {
            let reporter = Reporter::new(true, &[]);
            self.report_start(&reporter);
            let cause = message.trim_start_matches("error: ").to_owned();
            reporter.report(&Event::Failed(Failure { host: None, step: "begin".to_owned(), cause, hint: None }));
        }
        let _closed = writeln!(std::io::stderr(), "{message}");
    }

    pub(crate) fn trust(&self, cluster: &Cluster) -> Result<Trust, CommandError> {
        let file = cluster.known_hosts.clone().or_else(known_hosts::default_path);
        let file = file.ok_or_else(|| CommandError::failed("HOME is not set: set ssh.known_hosts in the inventory"))?;
        Ok(Trust { file, accept_unknown: self.options.accept_host_key })
    }

    fn reporter(&self, hosts: &[String]) -> Result<Reporter, CommandError> {
        let reporter = Reporter::with_detail(self.options.json, self.options.verbose, hosts);
        if !self.options.read_only {
            let log = self.options.inventory.with_extension("log");
            let failed = |error| CommandError::Failed(format!("cannot open the log {}: {error}", log.display()));
            reporter.log_to(&log).map_err(failed)?;
            gitignore::log_and_credentials(&log).map_err(CommandError::failed)?;
        }
        Ok(reporter)
    }

    /// Keeps the password files and SSH keys that the operator has named out of git.
    fn ignore_named_secrets(&self, cluster: &Cluster) {
        if self.options.read_only {
            return;
        }
        let sources = cluster.adopt.iter().flat_map(|adoption| &adoption.hosts).map(|source| &source.host);
        let keys = cluster.hosts.iter().chain(sources).map(|host| host.ssh.key.as_deref());
        let source = cluster.external_source().and_then(|source| source.password_file.as_deref());
        let files = keys
            .chain([source, cluster.environment.file.as_deref(), self.options.sudo_password_file.as_deref()])
            .flatten();
        // The run does not create these files, and a read-only checkout must not prevent a recovery.
        if let Err(error) = gitignore::named_by(&self.options.inventory, files) {
            self.remark(format!("{error}; keep SSH keys and password files out of git yourself"));
        }
    }

    fn report_start(&self, reporter: &Reporter) {
        if !self.is_announced.replace(false) {
            reporter.report(&Event::started(&self.options.inventory));
        }
    }

    fn set_current(&self, reporter: Option<Reporter>) {
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = reporter;
    }

    pub(crate) fn keyring(&self) -> Result<&Keyring, CommandError> {
        if let Some(keyring) = self.keyring.get() {
            return Ok(keyring);
        }
        let (current, prompt) = (Arc::clone(&self.current), self.prompts.secret);
        let keyring = Keyring::new(self.sudo_password()?, move |question| {
            let reporter = current.lock().unwrap_or_else(PoisonError::into_inner).clone();
            match reporter {
                Some(reporter) => reporter.suspend(|| prompt(question)),
                None => prompt(question),
            }
        });
        Ok(self.keyring.get_or_init(|| keyring))
    }

    fn sudo_password(&self) -> Result<Option<String>, CommandError> {
        let Some(path) = &self.options.sudo_password_file else { return Ok(None) };
        let text = std::fs::read_to_string(path)
            .map_err(|error| CommandError::Usage(format!("cannot read {}: {error}", path.display())))?;
        Ok(Some(text.lines().next().unwrap_or_default().to_owned()))
    }
}
