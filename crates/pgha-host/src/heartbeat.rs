//! The guard's heartbeat file. The agent does not promote unless a guard is running.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pgha_core::types::time::{Instant, Millis};

use crate::{clock, files, threads};

/// How often the guard writes its heartbeat.
pub const INTERVAL: Millis = Millis(1000);

/// A guard that was not heard of for this long is taken for dead.
const SILENCE: Millis = Millis(3000);

fn file(run_dir: &Path) -> PathBuf {
    run_dir.join("guard")
}

/// Writes the guard's heartbeat: it checked the lease at this time.
pub fn give(run_dir: &Path, at: Instant) -> io::Result<()> {
    files::replace_even_if_full(&file(run_dir), format!("{} {}", at.0, std::process::id()).as_bytes())
}

/// The time and the process ID of the last heartbeat.
fn last(run_dir: &Path) -> Option<(Instant, i32)> {
    let text = std::fs::read_to_string(file(run_dir)).ok()?;
    let (beat, pid) = text.trim().split_once(' ')?;
    // Zero and less stand for many processes at once (kill(2)).
    let pid = pid.parse().ok().filter(|pid| *pid > 0)?;
    Some((Instant(beat.parse().ok()?), pid))
}

/// Whether a guard is running and has checked the lease recently. A heartbeat in the future is from before a reboot.
pub fn is_alive(run_dir: &Path) -> bool {
    alive(run_dir).is_some()
}

fn alive(run_dir: &Path) -> Option<Pid> {
    let (beat, pid) = last(run_dir)?;
    // Only now: a heartbeat that is written after the clock was read would seem to be in the future.
    let now = clock::now();
    let pid = Pid::from_raw(pid);
    let runs = || kill(pid, None).is_ok();
    (beat <= now && now.since(beat) < SILENCE && runs()).then_some(pid)
}

/// Starts a guard that outlives this process, however it ends. Its program is beside this one.
pub fn spawn(config: &Path) -> io::Result<()> {
    use std::os::unix::process::CommandExt;
    let program = std::env::current_exe()?.with_file_name("pgha-guard");
    let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", program.display()));
    let mut child = Command::new(&program)
        .arg("--config")
        .arg(config)
        .stdin(std::process::Stdio::null())
        .process_group(0)
        .spawn()
        .map_err(named)?;
    threads::spawn("guard-reaper", move || drop(child.wait()))?;
    Ok(())
}

/// Ends the guard after a clean shutdown: there is no PostgreSQL left to kill.
pub fn end(run_dir: &Path) {
    if let Some(pid) = alive(run_dir) {
        let _ = kill(pid, Signal::SIGTERM);
        // The guard that comes next needs a file of its own.
        let _ = files::remove(&file(run_dir));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guard_is_alive_while_it_writes_its_heartbeat() {
        let directory = tempfile::tempdir().unwrap();
        let run_dir = directory.path();
        give(run_dir, clock::now()).unwrap();
        std::thread::scope(|scope| {
            let guard = scope.spawn(|| (0..2000).for_each(|_| give(run_dir, clock::now()).unwrap()));
            while !guard.is_finished() {
                assert!(is_alive(run_dir));
            }
        });
        give(run_dir, clock::now() + SILENCE).unwrap();
        assert!(!is_alive(run_dir), "a heartbeat from before a reboot");
    }
}
