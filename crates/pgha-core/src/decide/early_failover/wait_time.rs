//! How long a standby waits for the leader's next lease renewal before it probes the leader, and before an early failover.

use crate::lease::timing::Timing;
use crate::observation::{Dcs, Observation};
use crate::types::time::Millis;

/// The time after a renewal at which the next one is overdue. It adapts to the longest recent interval between renewals, unless
/// `leader_patience` is `configured`, and stays within what the lease allows. Neither undercuts the failover delay.
pub(super) fn before_failover(timing: &Timing, longest_interval: Millis, configured: Option<Millis>) -> Millis {
    let heartbeat = timing.heartbeat.0;
    // A pause can begin just before a renewal, and the leader needs a moment after it.
    let delay = if timing.failover_delay.0 == 0 { Millis(0) } else { timing.failover_delay + timing.heartbeat };
    let minimum = timing.read_lease() + delay;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_failover_delay_is_a_minimum_and_counts_once() {
        assert_eq!(before_failover(&Timing::default(), Millis(1000), None), Millis(1250));
        let timing = Timing::default().with_failover_delay(Millis(20_000));
        for (longest_interval, configured) in [(1000, None), (21_000, None), (1000, Some(Millis(2000)))] {
            assert_eq!(before_failover(&timing, Millis(longest_interval), configured), Millis(22_250));
        }
    }
}
