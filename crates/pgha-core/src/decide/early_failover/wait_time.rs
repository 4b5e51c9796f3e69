//! How long a standby waits for the leader's next lease renewal before it probes the leader, and before an early failover.

use crate::lease::timing::Timing;
use crate::observation::{Dcs, Observation};
use crate::types::time::Millis;

/// The time after a renewal at which the next one is overdue. It adapts to the longest recent interval between renewals, unless
/// `leader_patience` is `configured`, and stays within what the lease allows.
pub(super) fn before_failover(timing: &Timing, longest_interval: Millis, configured: Option<Millis>) -> Millis {
    let heartbeat = timing.heartbeat.0;
    let minimum = Millis(heartbeat + heartbeat / 4);
    let adaptive = longest_interval + Millis(heartbeat / 5);
    configured.unwrap_or(adaptive).max(minimum).min(timing.eviction())
}

/// The probe starts before the renewal is overdue, because probing an unreachable host takes time.
pub(super) fn before_probe(timing: &Timing, before_failover: Millis) -> Millis {
    before_failover.saturating_sub(Millis(timing.heartbeat.0 / 5))
}

/// How long the result of a probe is valid. There is less hurry while ZooKeeper is unreachable, because no leader can renew then.
pub(super) fn between_probes(timing: &Timing, obs: &Observation) -> Millis {
    match obs.dcs {
        Dcs::Seen(_) => Millis(timing.heartbeat.0 / 2),
        Dcs::Silent { .. } => timing.heartbeat,
    }
}
