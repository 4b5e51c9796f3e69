//! A client that runs in the background while the test does something to the cluster.

use std::time::Duration;

use anyhow::{Result, ensure};
use pgha_lab::{Host, Output, quote, wait::until};

/// For anything that a client does, its stalls included.
pub(super) const LIMIT: Duration = Duration::from_secs(120);

/// A shell script in a transient unit, with its output in root's home directory. Dropping it stops the unit.
pub(super) struct Job {
    host: Host,
    name: &'static str,
}

impl Job {
    pub(super) fn start(host: &Host, name: &'static str, script: &str) -> Result<Self> {
        let wrapped = format!("set -o pipefail\n({script}\n) > {name}.out 2> {name}.err\necho $? > {name}.status");
        host.run(&format!(
            "cd; : > {name}.out 2> {name}.err > {name}.status; echo {} > {name}.sh
             systemd-run --quiet --collect --unit=job-{name} --uid=root --same-dir bash {name}.sh",
            quote(&wrapped)
        ))?;
        Ok(Self { host: host.clone(), name })
    }

    /// Waits until it has printed a text, and returns its output so far.
    pub(super) fn await_output(&self, text: &str) -> Result<String> {
        let (status, stdout) = until(&format!("`{text}` from {}", self.name), LIMIT, || {
            let (status, stdout) = (self.read("status")?, self.read("out")?);
            Ok(if stdout.contains(text) || !status.is_empty() { Ok((status, stdout)) } else { Err(self.read("err")?) })
        })?;
        ensure!(stdout.contains(text), "{} exited with {status}{stdout}{}", self.name, self.read("err")?);
        Ok(stdout)
    }

    /// Waits until it has exited.
    pub(super) fn finish(self, limit: Duration) -> Result<Output> {
        let code = until(&format!("the end of {}", self.name), limit, || {
            Ok(self.read("status")?.trim().parse().map_err(|_| "it is still running".to_owned()))
        })?;
        Ok(Output { code, stdout: self.read("out")?, stderr: self.read("err")? })
    }

    fn read(&self, extension: &str) -> pgha_lab::Result<String> {
        self.host.run(&format!("cat ~/{}.{extension}", self.name))
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        let _already_ended = self.host.exec(&format!("systemctl stop job-{}", self.name));
    }
}
