//! Runs the installer in the controller's directory, and interrupts a workflow at each of its steps. `PGHA_STEP` selects the steps
//! whose name contains it. Each command is kept with its output in `output/`.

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

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use toml::Table;

use crate::sections::print;
use crate::site::{Said, Site};

/// After this time a command counts as hung.
const LIMIT: Duration = Duration::from_mins(10);
const POLL: Duration = Duration::from_millis(10);

/// A running installer. Dropping it kills the process.
pub(crate) struct Installer {
    child: Child,
    output: PathBuf,
    started: Instant,
}

impl Installer {
    /// `line` has the arguments, separated by spaces.
    pub(crate) fn start(site: &Site<'_>, line: &str) -> Result<Self> {
        let output = record(site, &format!("pgha-install {line}"), "")?;
        let file = File::options().append(true).open(&output)?;
        let words: Vec<_> = line.split_whitespace().collect();
        let mut command = site.installer(Path::new(words[0]), &words[1..])?;
        command.current_dir(site.file("."));
        let child = command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).spawn()?;
        Ok(Self { child, output, started: Instant::now() })
    }

    /// Waits for the start of a step that is not in `seen`, and adds it. `None` if the command has succeeded without one.
    /// `inner` names the states within a critical step, which count as steps too.
    pub(crate) fn await_new_step(
        &mut self,
        seen: &mut BTreeSet<String>,
        inner: impl Fn() -> Option<String>,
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
            if let Some(state) = inner().filter(|state| state.contains(&wanted) && seen.insert(state.clone())) {
                return Ok(Some(state));
            }
            if status.is_some() {
                ensure!(!seen.is_empty() || !wanted.is_empty(), "it reported no step:\n{text}");
                return Ok(None);
            }
            self.pause()?;
        }
    }

    pub(crate) fn await_exit(mut self) -> Result<Said> {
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
pub(crate) fn run(site: &Site<'_>, line: &str) -> Result<String> {
    let Said { code, text } = Installer::start(site, line)?.await_exit()?;
    ensure!(code == Some(0), "exit status {code:?}:\n{text}");
    Ok(text)
}

/// The command must fail with a message that contains `reason`.
pub(crate) fn refused(site: &Site<'_>, line: &str, reason: &str) -> Result<()> {
    let Said { code, text } = Installer::start(site, line)?.await_exit()?;
    let is_explained = text.lines().skip(1).any(|line| line.contains(reason));
    ensure!(
        matches!(code, Some(1 | 2)) && is_explained,
        "exit status {code:?}, and no refusal with `{reason}`:\n{text}"
    );
    Ok(())
}

/// Saves a command and its output in the next numbered file.
pub(crate) fn record(site: &Site<'_>, command: &str, output: &str) -> Result<PathBuf> {
    let directory = site.file("output");
    fs::create_dir_all(&directory)?;
    let path = directory.join(format!("{:04}.txt", fs::read_dir(&directory)?.count() + 1));
    write!(File::create(&path)?, "$ {command}\n{output}")?;
    Ok(path)
}

/// Repeats a command until it succeeds, and passes it to `fault` once at each step. Returns the number of steps.
pub(crate) fn fail_each_step(
    site: &Site<'_>,
    line: &str,
    inner: impl Fn() -> Option<String>,
    fault: impl Fn(Installer) -> Result<String>,
) -> Result<usize> {
    let mut seen = BTreeSet::new();
    loop {
        let mut installer = Installer::start(site, &format!("{line} --json"))?;
        let Some(step) = installer.await_new_step(&mut seen, &inner)? else { return Ok(seen.len()) };
        print(&format!("    at `{step}`: {}", fault(installer).with_context(|| format!("`{line}` at `{step}`"))?));
        // That last step is one rename, which can precede the fault. `VERB INVENTORY HOST` then refuses the unknown host.
        if step.ends_with(" the inventory") {
            let inventory: Table = fs::read_to_string(site.inventory())?.parse()?;
            let mut listed = inventory["hosts"].as_array().into_iter().flatten().filter_map(|it| it["name"].as_str());
            if listed.all(|name| Some(name) != line.split_whitespace().nth(2)) {
                return Ok(seen.len());
            }
        }
    }
}

/// The fault for [`fail_each_step`] that is a lost control node.
pub(crate) fn kill(mut installer: Installer) -> Result<String> {
    installer.child.kill()?;
    Ok("killed".to_owned())
}
