//! Freezes, thaws or kills a postmaster, and records a kill for the agent.

use std::path::PathBuf;
use std::time::Duration;

use pgha_core::types::time::Instant;
use pgha_host::cgroup::{self, Cgroup};
use pgha_host::clock;
use pgha_host::fence_record::FenceRecord;
use pgha_host::postmaster::Postmaster;

/// How the guard fences.
#[derive(Clone)]
pub(crate) struct Fence {
    pub(crate) run_dir: PathBuf,
    /// The systemd unit of PostgreSQL.
    pub(crate) unit: String,
    /// How long SIGQUIT may take before SIGKILL follows.
    pub(crate) timeout: Duration,
}

impl Fence {
    /// Freezes it unless it is frozen. Returns whether it is frozen now.
    pub(crate) fn freeze(&self, postmaster: Postmaster, why: &str) -> bool {
        let Ok(cgroup) = Cgroup::of(postmaster, &self.unit) else { return false };
        cgroup.is_frozen() || cgroup.freeze().inspect(|()| tracing::warn!(%why, "froze PostgreSQL")).is_ok()
    }

    pub(crate) fn is_frozen(&self, postmaster: Postmaster) -> bool {
        Cgroup::of(postmaster, &self.unit).is_ok_and(|cgroup| cgroup.is_frozen())
    }

    /// Thaws it, unless `fence_at` has passed by now. The agent logs that.
    pub(crate) fn thaw(&self, postmaster: Postmaster, fence_at: Instant) {
        let thaw = |cgroup: Cgroup| if clock::now() < fence_at { cgroup.thaw() } else { Ok(()) };
        if let Err(error) = Cgroup::of(postmaster, &self.unit).and_then(thaw) {
            self.kill(&[postmaster], &format!("it cannot be thawed: {error}"));
        }
    }

    /// The log and the record are written last, so that no I/O can delay the kill.
    pub(crate) fn kill(&self, postmasters: &[Postmaster], why: &str) {
        let Some(&postmaster) = postmasters.first() else { return };
        cgroup::kill_and_wait(postmasters, &self.unit, self.timeout);
        tracing::error!(%why, "killing PostgreSQL");
        if let Err(error) = FenceRecord::new(postmaster, why).write(&self.run_dir) {
            tracing::warn!(%error, "cannot record the fence; the agent may report it as a crash");
        }
    }
}
