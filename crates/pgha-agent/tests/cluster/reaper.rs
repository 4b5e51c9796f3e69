//! Cleans up the processes and files of the tests if the test process is killed, in which case no destructor runs.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// The environment variable that marks the processes of one test process.
const OWNER: &str = "PGHA_TEST_OWNER";

/// A process that outlives the tests. It acts when the kernel closes its standard input, however the test process has ended.
pub(crate) struct Reaper(Child);

impl Reaper {
    pub(crate) fn start(directory: &Path) -> Self {
        let mut command = Command::new("sh");
        command.args(["-c", include_str!("reaper.sh"), "reaper", &format!("{OWNER}={}", std::process::id())]);
        command.arg(directory.canonicalize().unwrap()).current_dir("/");
        // Its own process group keeps it from receiving the signal that kills the tests.
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Self(command.spawn().unwrap())
    }
}

impl Drop for Reaper {
    /// The tests have cleaned up by themselves, and later ones may already be starting processes with the same mark.
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Makes the reaper responsible for this process and its descendants.
pub(crate) fn mark(command: &mut Command) -> &mut Command {
    command.env(OWNER, std::process::id().to_string())
}
