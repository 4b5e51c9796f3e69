//! The locks that keep two runs of the installer from changing a host at the same time.

use std::time::{Duration, Instant};

use crate::host::progress;
use crate::host::remote::Remote;
use crate::host::script::Script;
use crate::host::scripts::LOCK;
use crate::output::event::Failure;
use crate::ssh::{HostLock, Output, SshError, quote};

const RUN_LOCK: &str = "/run/lock/pgha-install.lock";
/// Contains the name of the current step. The step's processes inherit this lock, so it outlives an interrupted run.
/// `units/lib/zookeeper-step-down` takes it, too.
const STEP_LOCK: &str = "/run/lock/pgha-install.step";

/// How long to retry after `lock.sh` has exited with this status.
fn retry_period(status: u32) -> Option<Duration> {
    match status {
        // Another run has the lock: as long as a host needs to notice that a run has died.
        75 => Some(Duration::from_secs(3)),
        // A step of an interrupted run is still running: as long as installing packages may take.
        76 => Some(Duration::from_secs(600)),
        _ => None,
    }
}

impl Remote<'_> {
    /// Takes the host's lock, which is released when dropped or disconnected. Waits for a step that an interrupted run has left.
    pub(crate) async fn lock(&self, owner: &str, report: impl Fn(&str)) -> Result<HostLock, Failure> {
        let step = "take the lock";
        let command = LOCK.command([RUN_LOCK, STEP_LOCK, owner]);
        let (started, mut reported) = (Instant::now(), String::new());
        loop {
            let output = match self.session.hold(&command, Duration::from_secs(20)).await {
                Ok(Ok(lock)) => return Ok(lock),
                Ok(Err(output)) => output,
                Err(error @ SshError::NoSudo { .. }) => return Err(self.broken("become root", &error)),
                Err(error) => return Err(self.broken(step, &error)),
            };
            let why = output.stderr.trim();
            let Some(period) = retry_period(output.status) else {
                return Err(self.failure(step, output.error_summary()));
            };
            if started.elapsed() >= period {
                let hint = "wait for it to finish; if it hangs, kill the process on";
                let hint = Some(format!("{hint} {}: that releases the lock", self.host.name));
                return Err(Failure { hint, ..self.failure(step, why) });
            }
            if reported != why {
                report(why);
                why.clone_into(&mut reported);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Runs a script that changes the host, under the step lock.
    pub(crate) async fn run_step(&self, step: &str, script: &Script) -> Result<Output, Failure> {
        self.run_step_streaming(step, script, |_| {}).await
    }

    /// Also passes each line of its output to `on_line`.
    pub(crate) async fn run_step_streaming(
        &self,
        step: &str,
        script: &Script,
        on_line: impl Fn(&str),
    ) -> Result<Output, Failure> {
        let text = format!("exec 9>>{STEP_LOCK}; flock -s 9; echo {} >{STEP_LOCK}; {}", quote(step), script.text);
        let output = Box::pin(progress::run(&self.session, &text, &script.input, script.timeout, on_line)).await;
        output.map_err(|error| self.broken(step, &error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::test_server;

    #[tokio::test]
    async fn a_second_run_is_refused_and_waits_only_briefly() {
        let (session, directory) = (test_server::connect().await, tempfile::tempdir().unwrap());
        let [run, step] = ["run", "step"].map(|name| directory.path().join(name).display().to_string());
        let take = async |owner| session.hold(&LOCK.command([&run, &step, owner]), Duration::from_secs(60)).await;
        let owners = ["ada@desk", "bob@desk"].map(str::to_owned);
        let lock = take(&owners[0]).await.unwrap().unwrap();
        let refused = take(&owners[1]).await.unwrap().err().unwrap();
        assert_eq!(retry_period(refused.status), Some(Duration::from_secs(3)));
        assert!(std::fs::read_to_string(&run).unwrap().ends_with(" ada@desk\n"));

        // A later step of the same command takes the lock over another connection.
        drop(lock);
        let mut flock = std::process::Command::new("flock");
        flock.args(["--timeout=30", &run, "true"]);
        assert!(tokio::task::spawn_blocking(move || flock.status()).await.unwrap().unwrap().success());
    }
}
