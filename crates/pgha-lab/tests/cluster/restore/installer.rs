//! Runs `pgha-install restore`, and reads its events as they arrive.

use std::{
    io::{BufRead as _, BufReader},
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::site::{Said, Site};

/// The step that ends when the copy is the primary.
pub(super) const TAKE_OVER: &str = "make the copy the primary";

/// One run with `--yes --json`.
pub(crate) struct Run {
    /// `None` if it was killed.
    code: Option<i32>,
    /// Each event with the time since the start of the process.
    events: Vec<(Duration, Value)>,
}

impl Run {
    /// Fails unless the run has ended with this exit status.
    pub(crate) fn ended_with(self, code: i32) -> Result<Self> {
        ensure!(self.code == Some(code), "exit status {:?} instead of {code}:\n{}", self.code, self.log());
        Ok(self)
    }

    /// The first event of this name.
    pub(super) fn event(&self, name: &str) -> Result<&Value> {
        let found = self.events.iter().map(|(_, event)| event).find(|event| event["event"] == name);
        found.with_context(|| format!("no event {name} in:\n{}", self.log()))
    }

    /// The member that has restored the copy.
    pub(super) fn host(&self) -> Result<&str> {
        self.event("copy_ready")?["host"].as_str().context("the event copy_ready has no host")
    }

    /// The time from the start of the process until the copy was the primary.
    pub(super) fn time_to_primary(&self) -> Result<Duration> {
        let found = self.events.iter().find(|(_, event)| event["event"] == "step_done" && event["step"] == TAKE_OVER);
        found.map(|(at, _)| *at).with_context(|| format!("the copy never became the primary:\n{}", self.log()))
    }

    /// When each step ended, from the start of the process.
    pub(crate) fn steps(&self) -> String {
        let done = self.events.iter().filter(|(_, event)| event["event"] == "step_done");
        done.map(|(at, event)| format!("{} {:.1} s", event["step"], at.as_secs_f64())).collect::<Vec<_>>().join(", ")
    }

    fn log(&self) -> String {
        let is_shown = |(_, event): &&(Duration, Value)| event["event"] != "restore_progress";
        self.events.iter().filter(is_shown).map(|(_, event)| format!("{event}\n")).collect()
    }
}

/// Runs to the end, whatever the exit status.
pub(crate) fn restore(site: &Site<'_>, options: &[&str]) -> Result<Run> {
    run(site, options, |_| false)
}

/// The same, and passes each event to `on_event` at once.
pub(super) fn watch(site: &Site<'_>, options: &[&str], on_event: impl Fn(&Value)) -> Result<Run> {
    run(site, options, |event| {
        on_event(event);
        false
    })
}

/// Kills the installer at the first event that `is_last` accepts.
pub(crate) fn kill_at(site: &Site<'_>, options: &[&str], is_last: impl Fn(&Value) -> bool) -> Result<Run> {
    let run = run(site, options, is_last)?;
    ensure!(run.code.is_none(), "the installer exited before it could be killed:\n{}", run.log());
    Ok(run)
}

/// Runs without `--yes` and without a terminal, and checks the exit status and the plain output.
pub(crate) fn expect(site: &Site<'_>, options: &[&str], code: i32, texts: &[&str]) -> Result<String> {
    let inventory = site.inventory().display().to_string();
    let said = site.install(Path::new("restore"), &[&[inventory.as_str()][..], options].concat())?;
    check(&said, code, texts).with_context(|| format!("restore {}", options.join(" ")))?;
    Ok(said.text)
}

fn check(said: &Said, code: i32, texts: &[&str]) -> Result<()> {
    ensure!(said.code == Some(code), "exit status {:?} instead of {code}:\n{}", said.code, said.text);
    for text in texts {
        ensure!(said.text.contains(text), "`{text}` is missing from:\n{}", said.text);
    }
    Ok(())
}

fn run(site: &Site<'_>, options: &[&str], is_last: impl Fn(&Value) -> bool) -> Result<Run> {
    let mut command = site.lab.controller(Site::programs().join("pgha-install"));
    command.args(["restore", "--yes", "--json"]).arg(site.inventory()).args(options);
    let started = Instant::now();
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let mut events = Vec::new();
    for line in BufReader::new(child.stdout.take().context("no standard output")?).lines() {
        let event: Value = serde_json::from_str(&line?)?;
        let kill = is_last(&event);
        events.push((started.elapsed(), event));
        if kill {
            child.kill()?;
            break;
        }
    }
    Ok(Run { code: child.wait()?.code(), events })
}
