//! A host of the inventory at work: its lock, its steps, and what it says when one fails.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use crate::host::hint::hint;
use crate::host::operation::{Operation, Verb};
use crate::host::progress;
use crate::host::script::{self, Script};
use crate::inventory::model::Host;
use crate::output::event::Failure;
use crate::resource::Change;
use crate::ssh::{HostLock, Output, Session, SshError, quote};

const LOCK: &str = "/run/lock/pgha-install.lock";
/// Names the step at hand. What a step has started holds it for as long as that runs: longer than the run, if that is broken off.
const STEP: &str = "/run/lock/pgha-install.step";
/// Another run has the lock; it is waited for as long as a host needs to notice that a run has died.
const HELD: (u32, Duration) = (75, Duration::from_secs(3));
/// A step runs that no run waits for; it is waited for as long as packages may take.
const LEFT: (u32, Duration) = (76, Duration::from_secs(600));

/// A connection to a host of the inventory.
pub(crate) struct Remote<'a> {
    /// The host.
    pub(crate) host: &'a Host,
    /// The connection.
    pub(crate) session: Session,
}

impl Remote<'_> {
    /// The host's name.
    pub(crate) fn name(&self) -> String {
        self.host.name.to_string()
    }

    /// A failure on this host.
    pub(crate) fn failure(&self, step: impl Into<String>, cause: impl Into<String>) -> Failure {
        let cause = cause.into();
        Failure { host: Some(self.name()), step: step.into(), hint: hint(&cause), cause }
    }

    /// A connection that failed.
    pub(crate) fn broken(&self, step: impl Into<String>, error: &SshError) -> Failure {
        Failure {
            host: Some(self.name()),
            step: step.into(),
            cause: error.to_string(),
            hint: error.hint().map(str::to_owned),
        }
    }

    /// Runs a script; `step` is what a failure is called by.
    pub(crate) async fn run(
        &self,
        step: &str,
        script: &str,
        input: &[u8],
        patience: Duration,
    ) -> Result<Output, Failure> {
        self.session.run(script, input, patience).await.map_err(|error| self.broken(step, &error))
    }

    /// The same without input, and `patience` counts from the script's last progress; `hear` gets each line of standard output when it comes.
    pub(crate) async fn run_aloud(
        &self,
        step: &str,
        script: &str,
        patience: Duration,
        hear: impl Fn(&str),
    ) -> Result<Output, Failure> {
        Box::pin(progress::run(&self.session, script, &[], patience, hear))
            .await
            .map_err(|error| self.broken(step, &error))
    }

    /// Takes the host's lock, which ends with the connection. A step that a run has left behind is waited for.
    pub(crate) async fn lock(&self, owner: &str, tell: impl Fn(&str)) -> Result<HostLock, Failure> {
        let step = "take the lock";
        let script = format!(
            "exec 9<>{LOCK}; if ! flock -n 9; then read -r pid since owner <{LOCK}; \
             echo \"another run is in progress: $owner has held {LOCK} for $(($(date +%s) - since)) s (process $pid)\" >&2; exit {}; fi; \
             if ! flock -n {STEP} true; then echo \"a step of an interrupted run is still running: $(cat {STEP})\" >&2; exit {}; fi; \
             echo \"$$ $(date +%s) {owner}\" >{LOCK}; echo held; exec cat >/dev/null",
            HELD.0, LEFT.0
        );
        let (began, mut told) = (Instant::now(), String::new());
        loop {
            let output = match self.session.hold(&script, Duration::from_secs(20)).await {
                Ok(Ok(held)) => return Ok(held),
                Ok(Err(output)) => output,
                Err(error @ SshError::NoSudo { .. }) => return Err(self.broken("become root", &error)),
                Err(error) => return Err(self.broken(step, &error)),
            };
            let why = output.stderr.trim();
            let Some((_, patience)) = [HELD, LEFT].into_iter().find(|(status, _)| *status == output.status) else {
                return Err(self.failure(step, output.complaint()));
            };
            if began.elapsed() >= patience {
                let hint = "wait for it to finish; if it hangs, kill the process on";
                let hint = Some(format!("{hint} {}: that releases the lock", self.host.name));
                return Err(Failure { hint, ..self.failure(step, why) });
            }
            if told != why {
                tell(why);
                why.clone_into(&mut told);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Boots the host anew, and waits until it lets somebody log in.
    pub(crate) async fn reboot(&self, patience: Duration, tell: impl Fn(&str)) -> Result<(), Failure> {
        let (step, boot) = ("reboot", "cat /proc/sys/kernel/random/boot_id");
        let before = self.run(step, boot, &[], Duration::from_secs(20)).await?.stdout;
        let ordered = self.step(step, &Script::from(&Operation::Reboot), |_| {}).await?;
        if !ordered.ok() {
            return Err(self.failure(step, ordered.complaint()));
        }
        let began = Instant::now();
        tell("waiting for the host to come back");
        while began.elapsed() < patience {
            tokio::time::sleep(Duration::from_secs(1)).await;
            if self.session.renew().await.is_ok()
                && let Ok(output) = self.session.run(boot, &[], Duration::from_secs(20)).await
                && output.ok()
                && output.stdout != before
            {
                return Ok(());
            }
        }
        Err(Failure {
            hint: Some("check its console; the remaining hosts are unchanged".to_owned()),
            ..self.failure(step, format!("the host is still unreachable after {} s", patience.as_secs()))
        })
    }

    /// Removes one difference; tells what it waits for meanwhile.
    pub(crate) async fn apply(&self, change: &Change, tell: impl Fn(&str)) -> Result<(), Failure> {
        let told = RefCell::new(String::new());
        let hear = |line: &str| {
            if line.starts_with("waiting for ") && told.replace(line.to_owned()) != line {
                tell(line);
            }
        };
        let output = self.step(&change.summary, &Script::from(&change.operation), hear).await?;
        if output.ok() {
            return Ok(());
        }
        let mut cause = format!("exit status {}: {}", output.status, output.complaint());
        if let Some(unit) = change.operation.journal() {
            cause.push_str(&self.journal(unit).await);
        }
        Err(self.failure(&change.summary, cause))
    }

    /// Before a host's first change: units that are to be started anew are so in a later run, too, where this one is broken off.
    pub(crate) async fn begin(&self, changes: impl Iterator<Item = &Change>) -> Result<(), Failure> {
        let units = changes.filter_map(|change| match &change.operation {
            Operation::RunUnit { unit, verb: Verb::Start | Verb::Restart, .. } => Some(unit.as_str()),
            _ => None,
        });
        let Some(script) = script::forget(units) else { return Ok(()) };
        let step = "begin";
        let output = self.run(step, &script, &[], Duration::from_secs(60)).await?;
        if output.ok() { Ok(()) } else { Err(self.failure(step, output.complaint())) }
    }

    /// Runs what changes the host. A lock names it for as long as it runs.
    async fn step(&self, step: &str, script: &Script, hear: impl Fn(&str)) -> Result<Output, Failure> {
        let text = format!("exec 9>>{STEP}; flock -s 9; echo {} >{STEP}; {}", quote(step), script.text);
        let output = Box::pin(progress::run(&self.session, &text, &script.input, script.patience, hear)).await;
        output.map_err(|error| self.broken(step, &error))
    }

    /// The last words of a unit, ready to be put under a cause.
    pub(crate) async fn journal(&self, unit: &str) -> String {
        let script = format!("journalctl -u {unit} -n 15 --no-pager -o short-iso --no-hostname -q");
        match self.session.run(&script, &[], Duration::from_secs(20)).await {
            Ok(output) if !output.stdout.trim().is_empty() => {
                format!("\nlast log lines of {unit}:\n{}", output.stdout.trim_end())
            }
            _ => String::new(),
        }
    }
}
