//! Computes the timeout after which systemd kills and restarts a hung agent.
//!
//! Clients notice nothing if the restarted agent renews the lease before the guard kills PostgreSQL, so a leader's
//! agent has a shorter timeout. When its renewal is overdue, it must send a keepalive to show that its thread is
//! running. If it does, it is only waiting for ZooKeeper or PostgreSQL, as a new agent would, and the normal timeout
//! applies again.
//!
//! ```text
//!   renewal sent      next one due   overdue          replaced           fence
//!   0 ─────────────── 1 ──────────── 1.25 ─────────── 2 ──────────────── 3.5 s     (profile `balanced`)
//! ```

use crate::lease::Lease;
use crate::lease::timing::Timing;
use crate::types::time::{Instant, Millis};

/// An overloaded machine can stall a thread this long, regardless of the timing profile.
const TOLERATED_STALL: Millis = Millis(750);

/// The time until the next keepalive (`WatchdogSec=`) for an agent that sends one at `now`.
pub fn patience(now: Instant, lease: Option<Lease>, timing: &Timing) -> Millis {
    let usual = timing.hung_after();
    let in_time = lease.filter(|lease| now < overdue_at(lease, timing));
    in_time.map_or(usual, |lease| replaced_at(&lease, timing).since(now).min(usual))
}

/// When an agent that has not renewed this lease must send a keepalive, even while it is waiting.
pub fn overdue_at(lease: &Lease, timing: &Timing) -> Instant {
    lease.fence_at(timing) - timing.renewal_margin() + Millis(timing.heartbeat.0 / 4)
}

/// Leaves three fifths of the renewal margin to the next agent. systemd's timer can use up to 250 ms of that
/// (`sd_event_add_time(3)`).
fn replaced_at(lease: &Lease, timing: &Timing) -> Instant {
    let in_time = lease.fence_at(timing) - Millis(timing.renewal_margin().0 * 3 / 5);
    in_time.max(overdue_at(lease, timing) + TOLERATED_STALL)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lease::timing::Profile;
    use crate::types::name::Epoch;

    const SENT: Instant = Instant(1_000_000);

    fn leases() -> impl Iterator<Item = (Timing, Lease)> {
        let timings = [Profile::Fast, Profile::Balanced, Profile::Wide].map(Timing::of);
        timings.into_iter().map(|timing| (timing, Lease::taken(Epoch(1), SENT, &timing)))
    }

    #[test]
    fn an_agent_that_freezes_between_two_renewals_is_replaced_while_its_lease_holds() {
        for (timing, lease) in leases() {
            for frozen in (0..=timing.heartbeat.0).map(|after| SENT + Millis(after)) {
                let killed = frozen + patience(frozen, Some(lease), &timing);
                assert!(lease.fence_at(&timing).since(killed) >= Millis(900), "{timing:?}, {frozen:?}");
                assert!(killed >= overdue_at(&lease, &timing) + TOLERATED_STALL, "{timing:?}, {frozen:?}");
            }
        }
    }

    #[test]
    fn an_agent_that_only_waits_has_the_usual_time() {
        for (timing, lease) in leases() {
            assert_eq!(patience(overdue_at(&lease, &timing), Some(lease), &timing), timing.hung_after());
            assert_eq!(patience(SENT, None, &timing), timing.hung_after());
        }
    }
}
