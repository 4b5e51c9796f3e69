//! Kills a postmaster, and records that for the agent.

use std::path::PathBuf;
use std::time::Duration;

use pgha_host::fence_record::FenceRecord;
use pgha_host::postmaster::Postmaster;

/// How the guard fences.
#[derive(Clone)]
pub(crate) struct Fence {
    pub(crate) run_dir: PathBuf,
    /// How long SIGQUIT may take before SIGKILL follows.
    pub(crate) timeout: Duration,
}

impl Fence {
    /// The record is written last, so that no I/O can delay the kill.
    pub(crate) fn kill(&self, postmaster: Postmaster, why: &str) {
        tracing::error!(%why, "killing PostgreSQL");
        postmaster.kill_and_wait(self.timeout);
        if let Err(error) = FenceRecord::new(postmaster, why).write(&self.run_dir) {
            tracing::warn!(%error, "cannot record the fence; the agent may report it as a crash");
        }
    }
}
