//! The state of the rules for a major upgrade.

use serde::{Deserialize, Serialize};

use crate::observation::{Dcs, Observation};
use crate::types::name::{Epoch, SystemId};
use crate::types::time::{Instant, Millis};
use crate::wire::UpgradePhase;

/// Only timeouts and the choice of the member that serves after a cancellation depend on it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct UpgradeMemory {
    /// The attempt, its phase, and whether a revert is requested.
    seen: Option<(SystemId, UpgradePhase, bool)>,
    /// When that last changed.
    since: Instant,
    /// The epoch in which this primary stopped for an upgrade, until it serves again.
    pub(super) stopped_in: Option<Epoch>,
    /// The last decision was to admit clients.
    pub(super) admits: bool,
}

impl UpgradeMemory {
    pub(in crate::decide) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(in crate::decide) fn learn(&mut self, obs: &Observation) {
        if obs.postgres.primary().is_some() && obs.job.is_none() {
            self.stopped_in = None;
        }
        let Dcs::Seen(cluster) = &obs.dcs else { return };
        let seen = cluster.upgrade.as_ref().map(|it| (it.plan.to.system_id, it.phase, it.revert));
        if seen != self.seen {
            (self.seen, self.since) = (seen, obs.now);
        }
    }

    /// How long the phase has lasted.
    pub(super) fn elapsed(&self, now: Instant) -> Millis {
        now.since(self.since)
    }
}
