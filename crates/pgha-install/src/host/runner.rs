//! Makes sure that a host has this version's `pgha-agent`, which serves the typed requests.
//!
//! The installed one is used if it is the same file. Any other host gets a temporary copy, which it removes when the run ends or
//! is killed. So even a run that promises to change nothing can send requests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use pgha_ssh::{SshError, quote};

use super::binaries::Programs;
use super::remote::Remote;
use super::upload::{PLACES, Upload, upload};
use crate::output::event::Failure;

/// The exit status of [`command`] if the program is gone, as after a reboot. Nothing has run then.
pub(super) const GONE: u32 = 69;

const STEP: &str = "upload pgha-agent";
const INSTALLED: &str = "/usr/local/bin/pgha-agent";
/// Prints what changes when a file is replaced, as by an upgrade or a rollback.
const IDENTITY: &str = "stat -L -c %i.%Y.%s";

/// These outlive a session, because one run connects several times.
static RUNNERS: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<Option<Runner>>>>> = Mutex::new(BTreeMap::new());
static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();

/// Sets the directory of `--programs`.
pub(crate) fn use_programs(directory: &Path) {
    DIRECTORY.get_or_init(|| directory.to_owned());
}

struct Runner {
    /// The arguments follow.
    command: String,
    _upload: Option<Upload>,
}

impl Runner {
    /// The lock keeps a temporary copy until the request has ended.
    fn new(path: &str, identity: &str, start: &str) -> Self {
        let is_same = format!("[ \"$({IDENTITY} {path})\" = {} ]", quote(identity));
        let command = format!("[ -e {path} ] && exec 7<{path} && flock -s 7 && {is_same} || exit {GONE}; exec {start}");
        Self { command, _upload: None }
    }
}

/// The start of a command that runs the program. `gone` is an earlier result that has exited with [`GONE`].
pub(super) async fn command(
    remote: &Remote<'_>,
    step: &str,
    within: Duration,
    gone: Option<&str>,
) -> Result<String, Failure> {
    let key = format!("{} {} {}", remote.host.name, remote.host.address, remote.host.ssh.port);
    let slot = Arc::clone(RUNNERS.lock().unwrap_or_else(PoisonError::into_inner).entry(key).or_default());
    let mut slot = slot.lock().await;
    if let Some(command) = slot.as_ref().map(|it| it.command.clone()).filter(|it| Some(it.as_str()) != gone) {
        return Ok(command);
    }
    Ok(slot.insert(Box::pin(provide(remote, step, within)).await?).command.clone())
}

async fn provide(remote: &Remote<'_>, step: &str, within: Duration) -> Result<Runner, Failure> {
    let programs = Programs::shared(DIRECTORY.get().map(PathBuf::as_path))
        .map_err(|cause| Failure { hint: None, ..remote.failure(STEP, cause.to_string()) })?;
    // openssl uses the CPU's SHA instructions.
    let sum = format!("openssl dgst -sha256 -r {INSTALLED} 2>/dev/null || sha256sum {INSTALLED}");
    let script = format!("uname -m; {IDENTITY} {INSTALLED} && {{ {sum}; }}");
    let found = remote.run(step, &script, &[], within).await?.stdout;
    let mut words = found.split_whitespace();
    let machine = words.next().unwrap_or_default();
    let Some(agent) = programs.for_other_host(machine) else {
        let cause =
            format!("the host is {machine}, but pgha-agent is built for {}", programs.machine.unwrap_or_default());
        let hint = "build the binaries for the host's architecture and pass their directory with --programs";
        return Err(remote.failure(STEP, cause).with_hint(hint));
    };
    if let Some((identity, _)) = words.next().zip(words.next()).filter(|(_, sum)| *sum == agent.sum()) {
        return Ok(Runner::new(INSTALLED, identity, INSTALLED));
    }
    let broken = |error: SshError| remote.broken(STEP, &error);
    let session = Box::pin(remote.session.duplicate()).await.map_err(broken)?;
    let copy = Box::pin(upload(session, agent.bytes(), &PLACES)).await.map_err(broken)?.map_err(|cause| {
        let failure = remote.failure(STEP, cause);
        if failure.cause.contains("GLIBC_") {
            failure.with_hint(
                "run the installer on a machine of the host's architecture, or pass an older build with --programs",
            )
        } else {
            failure
        }
    })?;
    let identity = remote.run(step, &format!("{IDENTITY} {}", copy.path), &[], within).await?.stdout;
    let command = Runner::new(&copy.path, identity.trim(), &copy.command).command;
    Ok(Runner { command, _upload: Some(copy) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_is_replaced_or_removed_does_not_run() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        let run = |script: &str| std::process::Command::new("sh").args(["-c", script]).output().unwrap();
        let identity = String::from_utf8(run(&format!("{IDENTITY} {path}")).stdout).unwrap();
        let command = Runner::new(path, identity.trim(), "true").command;
        let after = |change: &str| run(&format!("{change} {path}; {command}")).status.code().map(i32::unsigned_abs);
        assert_eq!([":", "echo >>", "rm"].map(after), [0, GONE, GONE].map(Some));
    }
}
