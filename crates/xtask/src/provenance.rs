//! Where a report comes from: command line, commit, date and hardware.

use std::{env, fmt, fs, sync::OnceLock, thread};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::shell;

/// Options that name a local directory and have no effect on the results.
const LOCAL_OPTIONS: [&str; 2] = ["--programs", "--into"];

/// The `run` object of a `report.json`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Provenance {
    command: String,
    /// Abbreviated, with the suffix `-dirty` if the work tree had changes.
    commit: String,
    /// In UTC, as `2026-01-31`.
    date: String,
    cpu: String,
    cores: usize,
    memory_mib: u32,
}

impl Provenance {
    /// That of this process. It is determined once, because the work tree may change during a long run.
    pub(crate) fn current() -> Result<&'static Self> {
        static CURRENT: OnceLock<Provenance> = OnceLock::new();
        if let Some(current) = CURRENT.get() {
            return Ok(current);
        }
        let detected = Self::detect().context("recording the commit and the hardware of this run")?;
        Ok(CURRENT.get_or_init(|| detected))
    }

    fn detect() -> Result<Self> {
        let read = |path: &str| fs::read_to_string(path).with_context(|| format!("reading {path}"));
        let (cpuinfo, meminfo) = (read("/proc/cpuinfo")?, read("/proc/meminfo")?);
        let memory_kib = field(&meminfo, "MemTotal").and_then(|value| value.strip_suffix(" kB")?.parse::<u64>().ok());
        // A source archive has no git history.
        let commit = shell::read(shell::git().args(["describe", "--always", "--dirty", "--exclude=*"]));
        Ok(Self {
            command: command_line(env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned())),
            commit: commit.map_or_else(|_| "unknown".to_owned(), |commit| commit.trim().to_owned()),
            date: shell::read(shell::command("date").args(["--utc", "+%F"]))?.trim().to_owned(),
            // ARM kernels report no model name.
            cpu: field(&cpuinfo, "model name").unwrap_or(env::consts::ARCH).to_owned(),
            cores: thread::available_parallelism().context("counting the CPU cores")?.get(),
            memory_mib: u32::try_from(memory_kib.context("/proc/meminfo has no MemTotal")? / 1024)?,
        })
    }

    /// As `2 CPU cores`.
    pub(crate) fn cores(&self) -> String {
        format!("{} CPU {}", self.cores, if self.cores == 1 { "core" } else { "cores" })
    }
}

/// A Markdown list.
impl fmt::Display for Provenance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let memory_gib = f64::from(self.memory_mib) / 1024.0;
        writeln!(f, "- **Command:** `{}`", self.command)?;
        writeln!(f, "- **Commit:** `{}`, measured on {}", self.commit, self.date)?;
        write!(f, "- **Hardware:** {} ({}) and {memory_gib:.1} GiB of memory", self.cores(), self.cpu)
    }
}

/// The value of the first `name: value` line with this name.
fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let mut fields = text.lines().filter_map(|line| line.split_once(':'));
    fields.find(|(key, _)| key.trim() == name).map(|(_, value)| value.trim())
}

/// The command that repeats a run in another clone.
fn command_line(mut arguments: impl Iterator<Item = String>) -> String {
    let mut words = vec!["cargo xtask".to_owned()];
    while let Some(argument) = arguments.next() {
        match argument.split_once('=') {
            Some((option, _)) if LOCAL_OPTIONS.contains(&option) => {}
            None if LOCAL_OPTIONS.contains(&argument.as_str()) => drop(arguments.next()),
            Some((option, value)) => words.extend([option, value].map(pgha_lab::quote)),
            None => words.push(pgha_lab::quote(&argument)),
        }
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_omits_local_directories() {
        let arguments = ["bench", "--programs=/a", "--times=3", "--into", "/b", "--only", "switchover"];
        let command = command_line(arguments.into_iter().map(str::to_owned));
        assert_eq!(command, "cargo xtask bench --times 3 --only switchover");
    }

    #[test]
    fn this_machine_is_detected() {
        let run = Provenance::current().unwrap();
        assert!(run.memory_mib > 100 && !run.cpu.is_empty() && !run.commit.is_empty(), "{run:?}");
        assert_eq!(run.date.split('-').map(str::len).collect::<Vec<_>>(), [4, 2, 2]);
    }
}
