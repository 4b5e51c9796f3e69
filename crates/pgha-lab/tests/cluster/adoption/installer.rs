//! Runs the installer in the controller's directory, and keeps each command with its output in `output/`.

use std::{
    collections::BTreeSet,
    env,
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
    process::{Child, Stdio},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use serde_json::Value;

use super::case::Scene;
use crate::site::Said;

pub(super) const INVENTORY: &str = "inventory.toml";
/// After this time a command counts as hung.
const LIMIT: Duration = Duration::from_mins(10);
const OUTAGE: &str = "the outage";
const POLL: Duration = Duration::from_millis(10);

/// A running installer. Dropping it kills the process.
pub(super) struct Installer {
    child: Child,
    output: PathBuf,
    started: Instant,
}

impl Installer {
    /// `line` has the arguments, separated by spaces.
    pub(super) fn start(scene: &Scene<'_>, line: &str) -> Result<Self> {
        let output = record(scene, &format!("pgha-install {line}"), "")?;
        let file = File::options().append(true).open(&output)?;
        let words: Vec<_> = line.split_whitespace().collect();
        let mut command = scene.controller.installer(Path::new(words[0]), &words[1..])?;
        command.current_dir(scene.controller.file("."));
        let child = command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).spawn()?;
        Ok(Self { child, output, started: Instant::now() })
    }

    /// Waits for the start of a step that is not in `seen`, and adds it. `None` if the command has succeeded without one.
    /// The removal of the primary's `pid_file` counts as a step too, because that is the middle of the critical one.
    pub(super) fn await_new_step(
        &mut self,
        seen: &mut BTreeSet<String>,
        pid_file: Option<&Path>,
    ) -> Result<Option<String>> {
        let wanted = env::var("PGHA_STEP").unwrap_or_default();
        let mut parsed = 0;
        loop {
            let status = self.child.try_wait()?;
            let text = self.text()?;
            ensure!(status.is_none_or(|status| status.success()), "it failed before the interruption:\n{text}");
            for line in text.split_inclusive('\n').skip(parsed).filter(|line| line.ends_with('\n')) {
                parsed += 1;
                let event: Value = serde_json::from_str(line).unwrap_or_default();
                if event["event"] == "workflow_step_started"
                    && let Some(step) = event["step"].as_str().filter(|step| step.contains(&wanted))
                    && seen.insert(step.to_owned())
                {
                    return Ok(Some(step.to_owned()));
                }
            }
            if OUTAGE.contains(&wanted) && pid_file.is_some_and(|file| !file.exists()) && seen.insert(OUTAGE.to_owned())
            {
                return Ok(Some(OUTAGE.to_owned()));
            }
            if status.is_some() {
                ensure!(!seen.is_empty() || !wanted.is_empty(), "it reported no step:\n{text}");
                return Ok(None);
            }
            self.pause()?;
        }
    }

    pub(super) fn await_exit(mut self) -> Result<Said> {
        loop {
            if let Some(status) = self.child.try_wait()? {
                return Ok(Said { code: status.code(), text: self.text()? });
            }
            self.pause()?;
        }
    }

    fn pause(&self) -> Result<()> {
        ensure!(self.started.elapsed() < LIMIT, "the installer hangs:\n{}", self.text()?);
        thread::sleep(POLL);
        Ok(())
    }

    fn text(&self) -> Result<String> {
        Ok(String::from_utf8_lossy(&fs::read(&self.output)?).into_owned())
    }
}

impl Drop for Installer {
    fn drop(&mut self) {
        let _already_exited = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Returns the output of a command, which must succeed.
pub(super) fn run(scene: &Scene<'_>, line: &str) -> Result<String> {
    let Said { code, text } = Installer::start(scene, line)?.await_exit()?;
    ensure!(code == Some(0), "exit status {code:?}:\n{text}");
    Ok(text)
}

/// The command must fail with a message that contains `reason`.
pub(super) fn refused(scene: &Scene<'_>, line: &str, reason: &str) -> Result<()> {
    let Said { code, text } = Installer::start(scene, line)?.await_exit()?;
    let is_explained = text.lines().skip(1).any(|line| line.contains(reason));
    ensure!(
        matches!(code, Some(1 | 2)) && is_explained,
        "exit status {code:?}, and no refusal with `{reason}`:\n{text}"
    );
    Ok(())
}

/// Runs `init` with these further arguments, replacing the inventory of an earlier run.
pub(super) fn init(scene: &Scene<'_>, arguments: &str) -> Result<String> {
    let inventory = scene.controller.file(INVENTORY);
    if inventory.exists() {
        fs::remove_file(inventory)?;
    }
    let lab = scene.controller.lab;
    let keys = format!("--ssh-key {} --ssh-known-hosts {}", lab.identity().display(), lab.known_hosts().display());
    run(scene, &format!("init {arguments} --ssh-user ops {keys}"))
}

/// Saves a command and its output in the next numbered file.
pub(super) fn record(scene: &Scene<'_>, command: &str, output: &str) -> Result<PathBuf> {
    let directory = scene.controller.file("output");
    fs::create_dir_all(&directory)?;
    let path = directory.join(format!("{:04}-{}.txt", fs::read_dir(&directory)?.count() + 1, scene.section));
    write!(File::create(&path)?, "$ {command}\n{output}")?;
    Ok(path)
}
